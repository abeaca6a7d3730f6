/**
 * Upgrades a cluster of the previous release to today's program, node by node under load. No acknowledged write may be
 * lost, and requests may fail only at the node that is being restarted. Some nodes are killed instead of stopped, and one
 * goes back to the release for a while. The cluster version must rise only after the last step, and the release must then
 * refuse a data directory without changing it.
 *
 * The release's client and today's use plain and atomic keys, counters, transactions and watches throughout. Access
 * tokens are created and revoked along the way, and partition keys and limits must hold at every node after each step.
 * At the end a fourth node joins and takes its share of the data.
 *
 *     npm run campaign -- upgrade [--runtime node|bun|deno] [--cores N]
 */
import process from "node:process";
import { readCommandLine } from "../../support/command-line.ts";
import { gyreCommand, RUNTIMES, type Runtime } from "../../support/harness/dev-cluster.ts";
import { hintsAt } from "../../support/harness/hints-kept.ts";
import { untilOwnersAgree } from "../../support/harness/owners-agree.ts";
import { type ReleasedProgram, takeReleased } from "../../support/harness/released-program.ts";
import { until } from "../../support/harness/requests.ts";
import {
  changeOf,
  idOf,
  orderRing,
  ownersAt,
  setCopyRate,
  untilSettled,
} from "../../support/harness/ring-orders.ts";
import { ServeCluster } from "../../support/harness/serve-cluster.ts";
import { PREVIOUS_RELEASE } from "../../support/harness/versions.ts";
import { releasedLibrary } from "../chaos/atomic/library.ts";
import { checkRows } from "../chaos/checkers/convergence.ts";
import { SLOWDOWN, UpgradeAtomic } from "./atomic.ts";
import { checkCannotGoBack, checkNotRisen, untilRisen } from "./cluster-version.ts";
import { checkKinds } from "./kinds.ts";
import { type Pace, UpgradeLoad } from "./load.ts";
import { checkReads } from "./reads.ts";
import { UpgradeSettings } from "./settings.ts";
import { ALLOW_ANONYMOUS, UpgradeTokens } from "./tokens.ts";
import { UpgradeTransfers } from "./transfers.ts";
import { UpgradeWatch } from "./watch.ts";

const NODES = 3;
const FAULTS_SHOWN = 10;
const READY_MS = 120_000;
/** The load saturates the machine. At the default rate the rebalance would yield to it for minutes. */
const COPY_BYTES_PER_SECOND = 2 ** 30;
/** Large values yield to small requests, so whether one meets the default 5 s under this load depends on the machine. */
const LONG_DEADLINE = ["--request-timeout-ms", "30000"];

/** The pace is that of the plain load. */
export interface Size extends Pace {
  /** Of the plain load, before and after each restart. */
  readonly responsesBetween: number;
  readonly partitions: number;
  /** Multiplies the pauses of the other loads. Each step waits for the plain load, which gets what they leave. */
  readonly slowdown: number;
}

const FULL_SIZE: Size = {
  clients: 16,
  pauseMs: 0,
  responsesBetween: 500,
  partitions: 1024,
  slowdown: 1,
};

export interface Step {
  readonly node: number;
  readonly by: "SIGTERM" | "SIGKILL";
  /** The node starts with the release again, instead of today's program. */
  readonly goesBack?: true;
}

const STEPS: readonly Step[] = [
  { node: 0, by: "SIGTERM" },
  { node: 0, by: "SIGKILL" },
  { node: 1, by: "SIGKILL" },
  { node: 1, by: "SIGKILL", goesBack: true },
  { node: 1, by: "SIGTERM" },
  { node: 0, by: "SIGTERM", goesBack: true },
  { node: 2, by: "SIGTERM" },
  { node: 0, by: "SIGTERM" },
];

export interface UpgradeOptions {
  readonly released: ReleasedProgram;
  readonly runtime: Runtime;
  /** REQUIRES: the last one, and no earlier one, leaves every node upgraded. */
  readonly steps?: readonly Step[];
  /** Adds a fourth node at the end. */
  readonly grows?: boolean;
  /**
   * Each node is a machine with this `--cores`. Its processes leave the processor time for the plain load and the
   * transfers only. REQUIRES: the cluster does not grow.
   */
  readonly cores?: number;
  readonly size?: Size;
  readonly say?: (line: string) => void;
}

export interface UpgradeFigures {
  readonly steps: number;
  readonly acknowledged: number;
  /** The transactions that have committed. */
  readonly transfers: number;
  readonly faults: readonly string[];
}

/** @throws Error when a node does not start. */
export async function upgrade(options: UpgradeOptions): Promise<UpgradeFigures> {
  const run = new Upgrade(options);
  try {
    return await run.whole();
  } finally {
    await run.close();
  }
}

class Upgrade {
  readonly #options: UpgradeOptions;
  readonly #size: Size;
  readonly #cluster: ServeCluster;
  /** The nodes that start with today's program. */
  readonly #upgraded = new Set<number>();
  readonly #load = new UpgradeLoad();
  readonly #faults: string[] = [];
  #tokens: UpgradeTokens | undefined;
  #watch: UpgradeWatch | undefined;
  #atomic: UpgradeAtomic | undefined;
  #settings: UpgradeSettings | undefined;
  #transfers: UpgradeTransfers | undefined;

  constructor(options: UpgradeOptions) {
    const { released, runtime, cores, size = FULL_SIZE } = options;
    this.#size = size;
    this.#options = options;
    this.#cluster = new ServeCluster({
      nodes: NODES + 1,
      founders: NODES,
      ...(cores !== undefined && { cores }),
      regions: ["eu", "us", "ap"],
      program: (node) =>
        node === NODES || this.#upgraded.has(node)
          ? gyreCommand(runtime)
          : released.command(runtime),
      flags: [...LONG_DEADLINE, ALLOW_ANONYMOUS, "--partitions", String(size.partitions)],
    });
  }

  async whole(): Promise<UpgradeFigures> {
    const { released, steps = STEPS, grows, cores } = this.#options;
    const [cluster, load] = [this.#cluster, this.#load];
    await cluster.start();
    if (cores !== undefined) await untilSettled(cluster.node(0).url, NODES * cores);
    const urls = cluster.nodes.map(({ url }) => url);
    for (const url of urls) load.add(url);
    if (cores === undefined) await this.#startOtherLoads(urls);
    this.#transfers = await UpgradeTransfers.start(
      urls,
      releasedLibrary(released.root),
      this.#size.slowdown,
    );
    await load.start(this.#size, await this.#tokens?.issue(0));
    for (const step of steps) await this.#step(step);
    await untilRisen(cluster);
    await this.#tryToGoBack(1);
    this.#faults.push(...(await checkKinds(cluster, this.#tokens?.admin, 0)));
    if (grows === true) await this.#grow();
    await Promise.all([
      load.untilAnswered(this.#size.responsesBetween),
      this.#transfers?.untilCommitted(),
    ]);
    await this.#verify();
    return {
      steps: steps.length,
      acknowledged: load.acknowledged,
      transfers: this.#transfers?.committed ?? 0,
      faults: this.#faults,
    };
  }

  async close(): Promise<void> {
    await Promise.all([
      this.#load.stop(),
      this.#atomic?.stop(),
      this.#transfers?.stop(),
      this.#watch?.close(),
    ]);
    await this.#cluster.close();
  }

  async #startOtherLoads(urls: readonly string[]): Promise<void> {
    const { released, runtime } = this.#options;
    this.#watch = await UpgradeWatch.start(urls, this.#size.slowdown);
    this.#atomic = await UpgradeAtomic.start(urls, {
      library: releasedLibrary(released.root),
      slowdown: SLOWDOWN * this.#size.slowdown,
    });
    this.#tokens = await UpgradeTokens.create(released.command(runtime), this.#cluster);
    this.#settings = await UpgradeSettings.create(this.#cluster, this.#tokens?.admin);
  }

  async #step({ node, by, goesBack }: Step): Promise<void> {
    const [cluster, load, tokens] = [this.#cluster, this.#load, this.#tokens];
    const faultsBefore = load.faults.length;
    await Promise.all([
      load.untilAnswered(this.#size.responsesBetween),
      this.#transfers?.untilCommitted(),
    ]);
    if (goesBack) this.#upgraded.delete(node);
    else this.#upgraded.add(node);
    await this.#restart(node, by, () => this.#transfers?.untilCommitted());
    await this.#watch?.checkProgress();
    const [writer, reader] = [cluster.node((node + 1) % NODES), cluster.node(node)];
    // The members of a machine have a cache each.
    if (this.#options.cores === undefined)
      this.#faults.push(...(await checkReads(writer.url, reader.url, `read-${reader.pid}`)));
    await tokens?.exchange(node, (node + 1) % NODES);
    await tokens?.check();
    await this.#settings?.check();
    await this.#transfers?.check();
    await load.untilAnswered(this.#size.responsesBetween);
    if (this.#upgraded.size < NODES) {
      const urls = [...this.#upgraded].map((each) => cluster.node(each).url);
      this.#faults.push(...(await checkNotRisen(urls)));
    }
    this.#options.say?.(
      `node ${node} runs ${goesBack ? PREVIOUS_RELEASE : "today's program"} after ${by}: ${load.answered} responses, ${load.batched} items of batches and ${load.excused} failures at nodes ` +
        `being restarted so far, ${load.faults.length - faultsBefore} faults`,
    );
  }

  async #tryToGoBack(node: number): Promise<void> {
    await this.#restart(node, "SIGTERM", async () => {
      this.#upgraded.delete(node);
      this.#faults.push(...(await checkCannotGoBack(this.#cluster, node)));
      this.#upgraded.add(node);
    });
    this.#options.say?.(`the cluster version has risen, and node ${node} has tried to go back`);
  }

  async #restart(
    node: number,
    by: Step["by"],
    whileDown: () => Promise<void> | undefined,
  ): Promise<void> {
    const cluster = this.#cluster;
    const restart = async (): Promise<void> => {
      await this.#load.whileRestarting(node, async () => {
        if (by === "SIGKILL") cluster.node(node).crash();
        else cluster.node(node).signal(by);
        await cluster.node(node).ended;
        await whileDown();
        await cluster.restart(node);
      });
      await cluster.untilAllUp();
    };
    await (this.#atomic?.whileRestarting(node, restart) ?? restart());
  }

  async #grow(): Promise<void> {
    const load = this.#load;
    const faultsBefore = load.faults.length;
    await grow(this.#cluster, load);
    this.#faults.push(...(await checkKinds(this.#cluster, this.#tokens?.admin, NODES)));
    await this.#settings?.check();
    await this.#transfers?.check();
    this.#options.say?.(
      `${NODES + 1} nodes share the data: ${load.answered} responses so far, fallbacks counted for ` +
        `${load.fallbackPuts} puts, ${load.faults.length - faultsBefore} faults`,
    );
  }

  async #verify(): Promise<void> {
    const { grows, say } = this.#options;
    const [cluster, load, faults] = [this.#cluster, this.#load, this.#faults];
    await load.stop();
    faults.push(...((await this.#transfers?.finish()) ?? []));
    for (const { checker, key, text } of (await this.#atomic?.finish(say)) ?? [])
      faults.push(`${checker}, ${key}: ${text}`);
    faults.push(...((await this.#watch?.finish()) ?? []));
    await until("all hints to be handed over", async () =>
      (await hintsAt(cluster.nodes)) === 0 ? true : undefined,
    );
    await load.verify();
    await this.#tokens?.check();
    faults.push(...load.faults, ...(this.#tokens?.faults ?? []), ...(this.#settings?.faults ?? []));
    if (load.batched === 0) faults.push("no item of a batch succeeded");
    if (grows === true) faults.push(...(await faultsInFiles(cluster)));
  }
}

/** REQUIRES: every node runs today's program. */
async function grow(cluster: ServeCluster, load: UpgradeLoad): Promise<void> {
  const { url } = cluster.node(0);
  const joiner = cluster.add();
  await until("the new node to wait", async () =>
    (await changeOf(url)).newcomers.length === 1 ? true : undefined,
  );
  await orderRing(url, { join: true });
  await joiner.ready(READY_MS);
  load.add(joiner.url);
  await setCopyRate(url, COPY_BYTES_PER_SECOND);
  await untilSettled(url, NODES + 1);
}

/** Stops the nodes and checks that each row is stored at exactly its owners. Gets cannot show this: they find a row at an old owner too. */
async function faultsInFiles(cluster: ServeCluster): Promise<readonly string[]> {
  await untilOwnersAgree(cluster.nodes);
  const ids = await Promise.all(cluster.nodes.map(({ url }) => idOf(url)));
  const ring = await ownersAt(cluster.node(0).url, ids);
  for (const node of cluster.nodes) await node.stop();
  const directories = cluster.nodes.map((_, index) => cluster.dataOf(index));
  const faults = checkRows(ring, directories).map(({ key, text }) => `${key}: ${text}`);
  if (!ring.owners.flat().includes(NODES)) faults.push("the new node owns nothing");
  return faults;
}

async function main(): Promise<number> {
  const { runtime, cores } = await readCommandLine({
    name: "npm run campaign -- upgrade",
    description: "Upgrade from the previous release to today's program, node by node under load",
    options: {
      runtime: {
        type: "choice",
        of: RUNTIMES,
        default: "node",
        description: "Runtime of the nodes",
      },
      cores: { type: "count", description: "Each node is a machine with this many cores" },
    },
  });
  const released = takeReleased();
  if (released === null) {
    console.error(`Cannot take ${PREVIOUS_RELEASE} from git. Run this in a clone with history.`);
    return 1;
  }
  try {
    const { steps, acknowledged, faults } = await upgrade({
      released,
      runtime,
      ...(cores === undefined ? { grows: true } : { cores }),
      say: (line) => console.log(line),
    });
    for (const fault of faults.slice(0, FAULTS_SHOWN)) console.log(`FAULT ${fault}`);
    console.log(`${acknowledged} acknowledged writes read at every node`);
    console.log(`${steps} passed, ${faults.length} failed`);
    return faults.length === 0 ? 0 : 1;
  } finally {
    released.remove();
  }
}

if (import.meta.main) process.exitCode = await main();
