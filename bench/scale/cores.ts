/**
 * What more cores bring: the processor time of the busiest thread and of the busiest server for one request, which bound
 * a cluster whose servers have their cores to themselves (request-cost.ts). The gains are calculated from these bounds.
 *
 * etcd, three nodes and three machines of `--cores` take turns. The machines are asked through their one address and as
 * the routing client asks them. Gyre's requests are strict, and each server has a region of its own, without delay.
 *
 * - Deeper queues make larger batches and cheaper requests, and a server at its limit has deep ones. So every store is
 *   measured under two loads: `--connections` requests in flight for each server, and for each core.
 * - A member serves a quarter of a node's requests, and takes longer until its code is compiled. So every store is
 *   warmed until its compiler's threads take less than 5 % of each server's time.
 * - Gossip and timers cost the same at any rate, so on shared cores they would inflate the time of a request. What each
 *   thread spends without requests is measured in every round, and subtracted.
 */
import { setTimeout as pause } from "node:timers/promises";
import {
  boundPerSecond,
  type Cost,
  costOf,
  type Interval,
  idleTimes,
  medianCost,
  shareOf,
} from "../request-cost.ts";
import { REGIONS } from "../servers.ts";
import { isCompilerThread } from "../thread-times.ts";
import { median, row } from "../usual.ts";
import type { Method } from "./cores-load.ts";
import { observe, type Setup, type SetupOptions, startSetups, type Turn } from "./cores-setups.ts";
import { judge } from "./tables.ts";

export interface CoresOptions extends SetupOptions {
  readonly rounds: number;
  readonly connections: number;
  readonly warmupMaxMs: number;
}

const METHODS = ["GET", "PUT"] as const;
/** The share of a server's processor time below which its compiler has finished. */
const WARM_SHARE = 0.05;
/** Lets the work end that the last turn has left behind. */
const REST_MS = 500;
/** Two periods of gossip. */
const IDLE_MS = 2_000;
/** The goals are for machines of this size. */
const GOAL_CORES = 4;
/** The least gains over three nodes, with as many requests in flight for each member as for each node. */
const GOALS: Readonly<Partial<Record<Setup["kind"], Record<Method, number>>>> = {
  "one address": { GET: 1.8, PUT: 2.2 },
  routed: { GET: 2.7, PUT: 2.7 },
};

/** A row of the table. */
interface Case {
  readonly setup: Setup;
  readonly method: Method;
  readonly inFlight: number;
  /** Shared by the cases of a setup. */
  readonly idle: Interval[];
  readonly turns: Turn[];
  /** The compiler's share of each turn. It is taken at once, because such a thread may end later. */
  readonly shares: number[];
}

/** Prints the tables. Returns how many of the measured requests failed. */
export async function measureCores(
  options: CoresOptions,
  say: (line: string) => void,
): Promise<number> {
  const { cores, connections, rounds } = options;
  const setups = await startSetups(options, say);
  const idleOf = new Map(setups.all.map((setup): [Setup, Interval[]] => [setup, []]));
  const light = REGIONS.length * connections;
  const heavy = light * cores;
  const cases = METHODS.flatMap((method) =>
    [...idleOf].flatMap(([setup, idle]) =>
      [...new Set([light, heavy])].map(
        (inFlight): Case => ({ setup, method, inFlight, idle, turns: [], shares: [] }),
      ),
    ),
  );
  const heavyCases = cases.filter(({ inFlight }) => inFlight === heavy);
  const cold = await warmUp(heavyCases, options.warmupMaxMs, say);
  for (let round = 0; round < rounds; round++) {
    for (const one of round % 2 === 0 ? cases : cases.toReversed()) {
      const turn = await one.setup.takeTurn(one.method, one.inFlight);
      one.turns.push(turn);
      one.shares.push(shareOf(turn.spent, isCompilerThread));
    }
    await pause(REST_MS);
    const rest = (): Promise<object> => pause(IDLE_MS, {});
    await Promise.all(
      [...idleOf].map(async ([{ servers }, idle]) => idle.push(await observe(servers, rest))),
    );
    say(`round ${round + 1} of ${rounds}`);
  }
  await setups.remove();
  printCases(cases, cores);
  if (cores === GOAL_CORES) printGoals(cases, light, heavy);
  for (const one of cold) console.log(`NOT WARM within --warmup-max: ${titleOf(one)}`);
  const failed = cases.flatMap(({ turns }) => turns).reduce((sum, turn) => sum + turn.failed, 0);
  console.log(`\n${failed} measured requests failed`);
  return failed;
}

/**
 * Returns the cases that are still cold after `maxMs`. They take turns, because one kind of request can make the compiler
 * discard code that it has optimized for another. Cold nodes may shed load, which does not affect the figures.
 */
async function warmUp(
  cases: readonly Case[],
  maxMs: number,
  say: (line: string) => void,
): Promise<readonly Case[]> {
  const endMs = performance.now() + maxMs;
  const cold = new Set(cases);
  while (cold.size > 0 && performance.now() < endMs) {
    for (const one of cold) {
      const { spent } = await one.setup.takeTurn(one.method, one.inFlight);
      const share = shareOf(spent, isCompilerThread);
      say(`warming ${titleOf(one)}: the compiler takes ${percent(share)}`);
      if (share < WARM_SHARE) cold.delete(one);
    }
  }
  return [...cold];
}

const titleOf = ({ method, setup }: Case): string => `${method.toLowerCase()}: ${setup.title}`;

const percent = (share: number): string => `${(100 * share).toFixed(1)} %`;

/** The median of the rounds, beyond what the idle servers spend. */
function netCost({ setup, turns, idle }: Case): Cost {
  return medianCost(
    turns.map(({ spent, tookMs, succeeded }) =>
      costOf(idleTimes(idle, tookMs), spent, succeeded, setup.kind !== "etcd"),
    ),
  );
}

/** What `netCost` has subtracted from the time of all servers. */
function idleUs({ turns, idle }: Case): number {
  return median(
    turns.map(
      ({ tookMs, succeeded }) => costOf([], idleTimes(idle, tookMs), succeeded, false).allServersUs,
    ),
  );
}

function printCases(cases: readonly Case[], cores: number): void {
  const head = [
    "100 bytes",
    "in flight",
    "all servers",
    "busiest server",
    "busiest thread",
    "idle time, subtracted",
    "compiler",
    `calculated bound: ${cores} cores each`,
  ];
  console.log("");
  row(...head);
  row(...head.map(() => "---"));
  for (const one of cases) {
    const cost = netCost(one);
    const timesUs = [cost.allServersUs, cost.busiestServerUs, cost.busiestThreadUs, idleUs(one)];
    row(
      titleOf(one),
      one.inFlight,
      ...timesUs.map((us) => (us === null ? "" : `${us.toFixed(us < 100 ? 1 : 0)} us`)),
      one.setup.kind === "etcd" ? "" : percent(median(one.shares)),
      Number(boundPerSecond(cost, cores).toPrecision(2)),
    );
  }
}

/** The three nodes have as many cores as the machines, so their helper threads run beside the busiest one. */
function printGoals(cases: readonly Case[], light: number, heavy: number): void {
  const boundOf = (one: Case): number => boundPerSecond(netCost(one), GOAL_CORES);
  const bases = cases.filter(({ setup, inFlight }) => setup.kind === "nodes" && inFlight === light);
  console.log("");
  row(`${heavy} in flight, against 3 nodes with ${light}`, "goal", "calculated", "verdict");
  row("---", "---", "---", "---");
  for (const one of cases) {
    const goal = GOALS[one.setup.kind]?.[one.method];
    const base = bases.find(({ method }) => method === one.method);
    if (goal === undefined || base === undefined || one.inFlight !== heavy) continue;
    const gain = boundOf(one) / boundOf(base);
    judge(titleOf(one), `${goal} times`, `${gain.toFixed(2)} times`, gain >= goal);
  }
}
