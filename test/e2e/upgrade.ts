/**
 * Upgrades a cluster of a released program to today's, node by node, while clients put, get, delete, batch and list. No acknowledged
 * write may be lost, and requests may fail only at the node that is being restarted. Some nodes are killed instead of stopped.
 * If the release has access tokens, the clients use one, and more are created and revoked along the way. Atomic and counters
 * namespaces are refused until the last node is upgraded, and then work. At the end a fourth node joins and takes its share of the
 * data, and the release must refuse a data directory. Watches work from the time when a majority is upgraded.
 *
 *     npm run e2e:upgrade -- [--runtime node|bun|deno] [--from COMMIT]
 */
import process from "node:process";
import { checkRows } from "../chaos/checkers/convergence.ts";
import { readCommandLine } from "../support/command-line.ts";
import { gyreCommand, RUNTIMES, type Runtime } from "./dev-cluster.ts";
import { hintsAt } from "./hints-kept.ts";
import { untilOwnersAgree } from "./owners-agree.ts";
import {
  RELEASE_0_1,
  RELEASE_0_2,
  type ReleasedProgram,
  takeReleased,
} from "./released-program.ts";
import { until } from "./requests.ts";
import { changeOf, idOf, orderRing, ownersAt, setCopyRate, untilSettled } from "./ring-orders.ts";
import { ServeCluster } from "./serve-cluster.ts";
import { checkKinds, checkKindsRefused, checkOldProgramRefuses } from "./upgrade-kinds.ts";
import { UpgradeLoad } from "./upgrade-load.ts";
import { ALLOW_ANONYMOUS, hasTokens, UpgradeTokens } from "./upgrade-tokens.ts";
import { UpgradeWatch } from "./upgrade-watch.ts";

const NODES = 3;
const RESPONSES_BETWEEN = 500;
const FAULTS_SHOWN = 10;
const READY_MS = 120_000;
/** The load saturates the machine. At the default rate the rebalance would yield to it for minutes. */
const COPY_BYTES_PER_SECOND = 2 ** 30;
/** Large values yield to small requests, so whether one meets the default 5 s under this load depends on the machine. */
const LONG_DEADLINE = ["--request-timeout-ms", "30000"];

interface Step {
  readonly node: number;
  readonly by: "SIGTERM" | "SIGKILL";
}

const STEPS: readonly Step[] = [
  { node: 0, by: "SIGTERM" },
  { node: 0, by: "SIGKILL" },
  { node: 1, by: "SIGKILL" },
  { node: 1, by: "SIGTERM" },
  { node: 2, by: "SIGTERM" },
];

export interface UpgradeOptions {
  readonly released: ReleasedProgram;
  readonly runtime: Runtime;
  /** REQUIRES: they upgrade every node. */
  readonly steps?: readonly Step[];
  /** Adds a fourth node at the end. */
  readonly grows?: boolean;
  readonly say?: (line: string) => void;
}

export interface UpgradeFigures {
  readonly steps: number;
  readonly acknowledged: number;
  readonly faults: readonly string[];
}

/** @throws Error when a node does not start. */
export async function upgrade(options: UpgradeOptions): Promise<UpgradeFigures> {
  const { released, runtime, steps = STEPS, say } = options;
  const programs = Array.from({ length: NODES }, () => released.command(runtime));
  programs.push(gyreCommand(runtime));
  const program = (index: number): readonly string[] => programs[index] ?? [];
  const usesTokens = await hasTokens(released.command(runtime));
  const cluster = new ServeCluster({
    ...{ nodes: NODES + 1, founders: NODES, regions: ["eu", "us", "ap"], program },
    flags: usesTokens ? [...LONG_DEADLINE, ALLOW_ANONYMOUS] : LONG_DEADLINE,
  });
  const load = new UpgradeLoad();
  let watch: UpgradeWatch | undefined;
  try {
    await cluster.start();
    for (const { url } of cluster.nodes) load.add(url);
    watch = await UpgradeWatch.start(cluster.nodes.map(({ url }) => url));
    const tokens = usesTokens ? await UpgradeTokens.create(program(0), cluster) : null;
    await load.start(await tokens?.issue(0));
    const kindFaults: string[] = [];
    const upgraded = new Set<number>();
    const admin = tokens?.admin;
    for (const { node, by } of steps) {
      const faultsBefore = load.faults.length;
      await load.untilAnswered(RESPONSES_BETWEEN);
      programs[node] = gyreCommand(runtime);
      await load.whileRestarting(node, async () => {
        cluster.node(node).signal(by);
        await cluster.restart(node);
      });
      await cluster.untilAllUp();
      upgraded.add(node);
      if (upgraded.size < NODES)
        kindFaults.push(...(await checkKindsRefused(cluster, node, admin)));
      if (upgraded.size === NODES - 1) await watch.checkProgress();
      await tokens?.exchange(node, (node + 1) % NODES);
      await tokens?.check();
      await load.untilAnswered(RESPONSES_BETWEEN);
      say?.(
        `node ${node} runs today's program after ${by}: ${load.answered} responses, ${load.batched} items of batches and ${load.excused} failures at nodes ` +
          `being restarted so far, ${load.faults.length - faultsBefore} faults`,
      );
    }
    kindFaults.push(...(await checkKinds(cluster, admin, 0)));
    if (options.grows === true) {
      const faultsBefore = load.faults.length;
      await grow(cluster, load);
      kindFaults.push(...(await checkKinds(cluster, admin, NODES)));
      await load.untilAnswered(RESPONSES_BETWEEN);
      say?.(
        `${NODES + 1} nodes share the data: ${load.answered} responses so far, fallbacks counted for ` +
          `${load.fallbackPuts} puts, ${load.faults.length - faultsBefore} faults`,
      );
    }
    await load.stop();
    const watchFaults = await watch.finish();
    await until("all hints to be handed over", async () =>
      (await hintsAt(cluster.nodes)) === 0 ? true : undefined,
    );
    await load.verify();
    await tokens?.check();
    const faults = [
      ...load.faults,
      ...(load.batched === 0 ? ["no item of a batch succeeded"] : []),
      ...(tokens?.faults ?? []),
      ...kindFaults,
      ...watchFaults,
      ...(options.grows === true ? await faultsInFiles(cluster) : []),
      ...(await checkOldProgramRefuses(cluster, released.command(runtime))),
    ];
    return { steps: steps.length, acknowledged: load.acknowledged, faults };
  } finally {
    await load.stop();
    await watch?.close();
    await cluster.close();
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
  const { runtime, from } = await readCommandLine({
    name: "npm run e2e:upgrade --",
    description: "Upgrade from each release to today's program, node by node under load",
    options: {
      runtime: {
        type: "choice",
        of: RUNTIMES,
        default: "node",
        description: "Runtime of the nodes",
      },
      from: {
        type: "text",
        hint: "COMMIT",
        description: `Instead of ${RELEASE_0_1} and ${RELEASE_0_2}`,
      },
    },
  });
  let passed = 0;
  let failed = 0;
  for (const commit of from === undefined ? [RELEASE_0_1, RELEASE_0_2] : [from]) {
    const released = takeReleased(commit);
    if (released === null) {
      console.error(
        `Cannot upgrade from ${commit}: git or this commit is missing. Run it in a clone with history.`,
      );
      return 1;
    }
    try {
      console.log(`Upgrading from ${commit}`);
      const { steps, acknowledged, faults } = await upgrade({
        ...{ released, runtime, grows: true, say: (line) => console.log(line) },
      });
      for (const fault of faults.slice(0, FAULTS_SHOWN)) console.log(`FAULT ${fault}`);
      console.log(`${acknowledged} acknowledged writes read at every node`);
      passed += steps;
      failed += faults.length;
    } finally {
      released.remove();
    }
  }
  console.log(`${passed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

if (import.meta.main) process.exitCode = await main();
