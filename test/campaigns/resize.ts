/**
 * Grows a full cluster from three nodes to six and shrinks it to three, under continuous load. One joining and one
 * leaving node are killed with -9. No acknowledged write may be lost, and no strict read may be stale. The
 * share of refused requests, the latency and the duration are speed goals. The p99 of gets should stay within three
 * times the usual, or ten times where six nodes share two cores.
 *
 *     npm run campaign -- resize [--runtime node|bun|deno] [--keys 200000] [--goals]
 */
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { NODE_FLAGS } from "../../runtimes/cli/node-flags.ts";
import { readCommandLine } from "../support/command-line.ts";
import { exitCodeOf, GOALS_OPTION } from "../support/goals.ts";
import { gyreCommand, RUNTIMES, type Runtime } from "../support/harness/dev-cluster.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { ResizeLoad } from "../support/harness/resize-load.ts";
import type { Phase } from "../support/harness/resize-phase.ts";
import {
  changeOf,
  idOf,
  orderRing,
  ownersAt,
  untilSettled,
} from "../support/harness/ring-orders.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { checkRows } from "./chaos/checkers/convergence.ts";
import {
  type Demand,
  demandsOf,
  type Found,
  refusalsOf,
  SLOWDOWN_GOALS,
  servingOf,
  slowdownOf,
} from "./resize-demands.ts";

const FOUNDERS = 3;
const GROWN = 6;
/** Includes one founder. One node stays in each region. */
const LEAVERS = [0, 4, 5];
const KILLED_NEWCOMER = 4;
const KILLED_LEAVER = 5;
const STAYING = [1, 2, 3];
const GOSSIP_POLLS = 15;
const SHARE_OFF_ENOUGH = 0.1;
/** The cluster admits new nodes automatically 30 s after the last one arrives. */
const CALM_MAX_S = 20;
const SERVING_TIMEOUT_MS = 900_000;
/** Rare, so that polling does not affect the measured load. */
const POLL_MS = 500;
const PROGRESS_EVERY_MS = 15_000;

export interface ResizeOptions {
  readonly runtime: Runtime;
  readonly keys: number;
  readonly perSecond: number;
  /** How long the load runs before anything changes. */
  readonly calmMs: number;
  readonly partitions?: number;
  readonly say?: (line: string) => void;
}

export interface ResizeFigures {
  readonly acknowledged: number;
  readonly phases: readonly Phase[];
  readonly demands: readonly Demand[];
  readonly refusals: Demand;
  /** From the order to join until the new nodes serve all their shards. */
  readonly servingSeconds: number;
  /** From then until the former owners have dropped their orphaned rows. */
  readonly cleanupSeconds: number;
}

/** @throws Error if a node does not start or a rebalance does not finish. */
export async function resize(options: ResizeOptions): Promise<ResizeFigures> {
  const [command, ...entry] = gyreCommand(options.runtime);
  const cluster = new ServeCluster({
    nodes: GROWN,
    founders: FOUNDERS,
    regions: ["eu", "us", "ap"],
    runtime: options.runtime,
    // Use the compile cache, as `npm start` and the container image do, so that restarts are fast.
    environment: { NODE_COMPILE_CACHE: process.env["NODE_COMPILE_CACHE"] ?? "{data}-compiled" },
    program: () => [command, ...(options.runtime === "node" ? NODE_FLAGS : []), ...entry],
    ...(options.partitions === undefined
      ? {}
      : { flags: ["--partitions", String(options.partitions)] }),
  });
  try {
    await cluster.start();
    return await new Resize(options, cluster).whole();
  } finally {
    await cluster.close();
  }
}

class Resize {
  readonly #options: ResizeOptions;
  readonly #cluster: ServeCluster;
  readonly #load: ResizeLoad;
  readonly #ended: string[] = [];
  #mostOff = 0;

  constructor(options: ResizeOptions, cluster: ServeCluster) {
    this.#options = options;
    this.#cluster = cluster;
    this.#load = new ResizeLoad(this.#urls([0, 1, 2]), options.keys);
  }

  async whole(): Promise<ResizeFigures> {
    const { perSecond, calmMs, keys } = this.#options;
    await this.#load.fill();
    this.#say(`${keys} keys written`);
    // Warm up first. Slow initial gets in the baseline would make any rebalance look good.
    this.#load.start(perSecond);
    await pause(calmMs);
    // Start the new nodes before the baseline, so that the same number of processes runs in every phase.
    for (let node = FOUNDERS; node < GROWN; node++) this.#cluster.add();
    const { url } = this.#cluster.node(1);
    await until("all newcomers to wait", async () =>
      (await changeOf(url)).newcomers.length === GROWN - FOUNDERS ? true : undefined,
    );
    await pause(calmMs / 5);
    // Their warm-up would slow the baseline, and so flatter the ratio.
    await until("the newcomers' warm-up to end", () =>
      this.#cluster.nodes.some(({ output }) => isWarmingUp(output)) ? undefined : true,
    );
    this.#load.begin("calm");
    await pause(calmMs);
    this.#endPhase();
    const times = await this.#grow();
    const ids = await Promise.all(this.#cluster.nodes.map((node) => idOf(node.url)));
    await this.#shrink(ids);
    await this.#load.stop();
    await this.#load.verify();
    this.#load.close();
    const rows = await this.#compareFiles(ids);
    return {
      ...times,
      acknowledged: this.#load.acknowledged,
      phases: this.#load.phases,
      refusals: refusalsOf(this.#load),
      demands: demandsOf({
        load: this.#load,
        mostOff: this.#mostOff,
        ended: this.#ended,
        ...rows,
      }),
    };
  }

  async #grow(): Promise<Pick<ResizeFigures, "servingSeconds" | "cleanupSeconds">> {
    this.#load.begin("growing");
    const beganMs = performance.now();
    const { url } = this.#cluster.node(1);
    // Without an order the cluster would wait for more nodes.
    await orderRing(url, { join: true });
    await until(
      "keys to be copied",
      async () => {
        const { state, members } = await changeOf(url);
        const isAtIt = members.some(({ role, keysCopied }) => role === "joins" && keysCopied > 0);
        const isOver = state === "settled" && members.length === GROWN;
        return (state === "copying" && isAtIt) || isOver ? true : undefined;
      },
      300_000,
    );
    this.#say(`kill -9 of newcomer ${KILLED_NEWCOMER}, which copies`);
    await this.#killAndRestart(KILLED_NEWCOMER);
    await this.#untilServing(url);
    const servingMs = performance.now();
    this.#endPhase();
    this.#load.begin("cleaning up");
    await untilSettled(url, GROWN, (line) => this.#say(line));
    const cleanupSeconds = (performance.now() - servingMs) / 1_000;
    this.#endPhase();
    await this.#measureBalance();
    return { servingSeconds: (servingMs - beganMs) / 1_000, cleanupSeconds };
  }

  async #untilServing(url: string): Promise<void> {
    let reportedMs = performance.now();
    const check = async (): Promise<true | undefined> => {
      const { members, unitsLeft } = await changeOf(url);
      if (members.length === GROWN && unitsLeft === 0) return true;
      if (performance.now() - reportedMs < PROGRESS_EVERY_MS) return undefined;
      reportedMs = performance.now();
      const copied = members.reduce((sum, { keysCopied }) => sum + keysCopied, 0);
      const yielding = await Promise.all(this.#cluster.nodes.map((node) => yieldingAt(node.url)));
      this.#say(`  ${copied} keys copied in this round; yielding: ${yielding.join(" ")}`);
      return undefined;
    };
    await until("the new nodes to serve", check, SERVING_TIMEOUT_MS, POLL_MS);
  }

  async #shrink(ids: readonly string[]): Promise<void> {
    // An operator redirects clients before removing nodes.
    this.#load.turnTo(this.#urls(STAYING));
    this.#load.begin("shrinking");
    const { url } = this.#cluster.node(1);
    await orderRing(url, { leave: LEAVERS.map((node) => ids[node]) });
    await until(
      "keys to be copied",
      async () => ((await changeOf(url)).state === "copying" ? true : undefined),
      300_000,
    );
    this.#say(`kill -9 of leaver ${KILLED_LEAVER}`);
    await this.#killAndRestart(KILLED_LEAVER);
    await untilSettled(url, STAYING.length, (line) => this.#say(line));
    this.#endPhase();
    await this.#measureBalance();
    for (const index of LEAVERS) {
      const node = this.#cluster.node(index);
      const code = await until(`leaver ${index} to end`, () =>
        node.hasEnded ? node.ended : undefined,
      );
      if (code !== 0)
        this.#ended.push(`leaver ${index} ended with ${code}: ${node.output.slice(-500)}`);
    }
  }

  async #killAndRestart(index: number): Promise<void> {
    this.#cluster.node(index).signal("SIGKILL");
    // Do not wait for readiness: the node only has to hand over its data.
    await this.#cluster.restartFor(index, 0);
  }

  /** Stops the nodes and checks that each row is stored at exactly its owners. */
  async #compareFiles(
    ids: readonly string[],
  ): Promise<Pick<Found, "units" | "shardsShort" | "misplaced">> {
    const ring = await ownersAt(this.#cluster.node(1).url, ids);
    for (const index of STAYING) {
      const code = await this.#cluster.node(index).stop();
      if (code !== 0) this.#ended.push(`node ${index} ended with ${code}`);
    }
    const directories = this.#cluster.nodes.map((_, index) => this.#cluster.dataOf(index));
    return {
      units: ring.owners.length,
      shardsShort: ring.owners.filter((owners) => owners.length !== STAYING.length).length,
      misplaced: checkRows(ring, directories).map(({ key, text }) => `${key}: ${text}`),
    };
  }

  /**
   * Measures how far the nodes' key counts are from equal shares. Polls, because gossiped counts lag by a few rounds.
   */
  async #measureBalance(): Promise<void> {
    const { url } = this.#cluster.node(1);
    let off = Number.POSITIVE_INFINITY;
    for (let poll = 0; poll < GOSSIP_POLLS && off > SHARE_OFF_ENOUGH; poll++) {
      if (poll > 0) await pause(1_000);
      const view = jsonOf<{ nodes: { keys: number }[] }>(await ask(`${url}/v1/cluster`));
      const keys = view.nodes.map((node) => node.keys);
      const share = keys.reduce((sum, one) => sum + one, 0) / keys.length;
      off = Math.max(...keys.map((one) => Math.abs(one - share) / share));
      this.#say(`keys per node: ${keys.join(" ")}`);
    }
    this.#mostOff = Math.max(this.#mostOff, off);
  }

  #urls(nodes: readonly number[]): string[] {
    return nodes.map((node) => this.#cluster.node(node).url);
  }

  #endPhase(): void {
    const summary = this.#load.phases.at(-1)?.end();
    if (summary !== undefined) this.#say(summary);
  }

  #say(line: string): void {
    this.#options.say?.(line);
  }
}

function isWarmingUp(log: string): boolean {
  return log.includes("warming-up") && !/warmed-up|warm-up-failed/.test(log);
}

/** A dash for a node that does not respond, such as the one that is restarting. */
async function yieldingAt(url: string): Promise<string> {
  const metrics = await ask(`${url}/metrics`).catch(() => null);
  return /^gyre_transfer_yielding (\S+)$/m.exec(String(metrics?.body))?.[1] ?? "-";
}

/** Returns how many are not met. */
function printDemands(demands: readonly Demand[], ifNotMet: string): number {
  for (const { what, found, isMet, faults } of demands) {
    console.log(`${isMet ? "ok    " : ifNotMet}  ${what}: ${found}`);
    for (const fault of faults) console.log(`          ${fault}`);
  }
  return demands.filter(({ isMet }) => !isMet).length;
}

async function main(): Promise<number> {
  const { runtime, keys, rate, calm, goals } = await readCommandLine({
    name: "npm run campaign -- resize",
    description: "Three nodes full of keys grow to six and shrink to three under load",
    options: {
      runtime: {
        type: "choice",
        of: RUNTIMES,
        default: "node",
        description: "Runtime of the nodes",
      },
      keys: { type: "count", default: 200_000, description: "Initial number of keys" },
      rate: { type: "count", default: 300, description: "Requests per second" },
      goals: GOALS_OPTION,
      calm: {
        type: "count",
        default: CALM_MAX_S,
        description: `Seconds of load before anything changes, ${CALM_MAX_S} at most`,
      },
    },
  });
  const startMs = performance.now();
  const say = (line: string): void => {
    const seconds = (performance.now() - startMs) / 1_000;
    console.log(`${seconds.toFixed(0).padStart(4)} s  ${line}`);
  };
  const options = {
    runtime,
    keys,
    perSecond: rate,
    calmMs: Math.min(calm, CALM_MAX_S) * 1_000,
    say,
  };
  const { acknowledged, phases, demands, refusals, ...times } = await resize(options);
  say(`${acknowledged} writes acknowledged meanwhile`);
  say(`the cleanup after growing took ${times.cleanupSeconds.toFixed(1)} s`);
  const [baseline, ...changes] = phases as readonly [Phase, ...Phase[]];
  const slowdowns = SLOWDOWN_GOALS.flatMap((timesMax) =>
    changes.map((phase) => slowdownOf(baseline, phase, timesMax)),
  );
  const speed = [refusals, servingOf(times.servingSeconds), ...slowdowns];
  const failed = printDemands(demands, "FAILED");
  const missed = printDemands(speed, "MISSED");
  console.log(`${missed} of ${speed.length} speed goals missed`);
  console.log(`${demands.length - failed} passed, ${failed} failed`);
  return exitCodeOf({ failed, missed }, goals);
}

if (import.meta.main) process.exitCode = await main();
