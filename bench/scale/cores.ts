/**
 * What more cores bring: the processor time of the busiest thread and of the busiest machine for one request, which bound
 * a cluster that has a core for each member (request-cost.ts). The gains are calculated from these bounds.
 *
 * Three nodes take turns with three machines of `--cores`, which are asked through their one address and as the routing
 * client asks them. Each member gets the same number of connections and requests, so all have equally deep queues and
 * are equally warm. Requests are strict. Each machine has a region of its own, without delay.
 */
import { setTimeout as pause } from "node:timers/promises";
import { until } from "../../test/harness/requests.ts";
import { boundPerSecond, type Cost, costOf } from "../request-cost.ts";
import { PEER_PORT, REGIONS, type Runtime } from "../servers.ts";
import { threadTimesOf } from "../thread-times.ts";
import { row } from "../usual.ts";
import { type Method, routedTargets, sendLoad, sharedTargets, type Target } from "./cores-load.ts";
import { Machines } from "./machines.ts";
import { judge } from "./tables.ts";

export interface CoresOptions {
  readonly runtime: Runtime;
  readonly port: number;
  readonly cores: number;
  readonly rounds: number;
  /** These three are for each member. Gets are cheaper, so there are twice as many. */
  readonly connections: number;
  readonly warmupPuts: number;
  readonly puts: number;
}

const METHODS = ["PUT", "GET"] as const;
const KEYS_PER_MEMBER = 300;
const FILL_MAX_MS = 120_000;
/** For the third copy of the last puts. */
const SETTLE_MS = 100;
/** The goals are for machines of this size. */
const GOAL_CORES = 4;

interface Tally {
  sent: number;
  /** For each machine, in microseconds by thread. */
  readonly times: readonly Map<string, number>[];
}

interface Setup {
  readonly title: string;
  readonly machines: Machines;
  readonly targets: readonly Target[];
  /** The least gain over three nodes. */
  readonly goals?: Readonly<Record<Method, number>>;
  readonly tallies: Readonly<Record<Method, Tally>>;
}

export function keysOf({ members }: Machines): string[] {
  return Array.from({ length: KEYS_PER_MEMBER * REGIONS.length * members }, (_, n) => `key-${n}`);
}

function setupOf(fields: Omit<Setup, "tallies">): Setup {
  const tally = (): Tally => ({ sent: 0, times: REGIONS.map(() => new Map()) });
  return { ...fields, tallies: { PUT: tally(), GET: tally() } };
}

/** Repeats the puts if some fail, as they may just after a cluster has formed. */
export async function fill(machines: Machines, say: (line: string) => void): Promise<void> {
  const keys = keysOf(machines);
  const load = { method: "PUT", requests: keys.length, connections: 16, isInOrder: true } as const;
  const isFilled = async (): Promise<true | undefined> => {
    const { failures } = await sendLoad(sharedTargets(machines, keys).slice(0, 1), load);
    if (failures.length > 0) say(`${failures.length} puts failed, the first with ${failures[0]}`);
    return failures.length === 0 || undefined;
  };
  await until("all keys to be written", isFilled, FILL_MAX_MS);
}

/** Prints two tables. Returns how many of the measured requests failed. */
export async function measureCores(
  options: CoresOptions,
  say: (line: string) => void,
): Promise<number> {
  const { runtime, port, cores, connections } = options;
  const nodes = new Machines(runtime, port);
  const machines = new Machines(runtime, port + 2 * PEER_PORT, cores);
  for (const each of [nodes, machines]) {
    await each.start();
    say(`${REGIONS.length * each.members} nodes have formed a cluster`);
    await fill(each, say);
  }
  say("both clusters hold their keys");
  const base = setupOf({
    title: "3 nodes",
    machines: nodes,
    targets: sharedTargets(nodes, keysOf(nodes)),
  });
  const others = [
    setupOf({
      title: `3 machines of ${cores}, through the one address`,
      machines,
      targets: sharedTargets(machines, keysOf(machines)),
      goals: { PUT: 2.2, GET: 1.8 },
    }),
    setupOf({
      title: `3 machines of ${cores}, with the routing client`,
      machines,
      targets: await routedTargets(machines, keysOf(machines)),
      goals: { PUT: 2.7, GET: 2.7 },
    }),
  ];
  let failed = 0;
  const run = async (setup: Setup, method: Method, puts: number): Promise<number> => {
    const requests = puts * (method === "GET" ? 2 : 1) * REGIONS.length * setup.machines.members;
    const done = await sendLoad(setup.targets, { method, requests, connections });
    failed += done.failures.length;
    if (done.failures.length > 0)
      say(`${setup.title}: ${done.failures.length} failed, the first with ${done.failures[0]}`);
    await pause(SETTLE_MS);
    return done.sent;
  };
  for (const method of METHODS) {
    await run(base, method, options.warmupPuts);
    for (const setup of others) await run(setup, method, options.warmupPuts / others.length);
  }
  say("they are warm");
  // Cold nodes may shed load, which does not affect the figures.
  failed = 0;
  const turns = METHODS.flatMap((method) => [base, ...others].map((setup) => ({ setup, method })));
  for (let round = 0; round < options.rounds; round++) {
    for (const { setup, method } of round % 2 === 0 ? turns : turns.toReversed())
      await count(setup, method, () => run(setup, method, options.puts));
    say(`round ${round + 1} of ${options.rounds}`);
  }
  await Promise.all([nodes.remove(), machines.remove()]);
  printTimes(base, others);
  if (cores === GOAL_CORES) printGoals(base, others);
  console.log(`\n${failed} measured requests failed`);
  return failed;
}

async function count(setup: Setup, method: Method, run: () => Promise<number>): Promise<void> {
  const tally = setup.tallies[method];
  const before = threadTimesOf(setup.machines.servers);
  tally.sent += await run();
  const after = threadTimesOf(setup.machines.servers);
  tally.times.forEach((times, machine) => {
    for (const [thread, us] of after[machine] ?? [])
      times.set(thread, (times.get(thread) ?? 0) + us - (before[machine]?.get(thread) ?? 0));
  });
}

function costIn({ tallies }: Setup, method: Method): Cost {
  const { times, sent } = tallies[method];
  return costOf([], times, sent, true);
}

/** Over three nodes on machines with as many cores, whose helper threads therefore run beside the busiest one. */
function gainOf(base: Setup, setup: Setup, method: Method): number {
  const cores = setup.machines.members;
  return boundPerSecond(costIn(setup, method), cores) / boundPerSecond(costIn(base, method), cores);
}

function printTimes(base: Setup, others: readonly Setup[]): void {
  console.log("");
  row("", "all threads", "busiest machine", "busiest thread", "calculated gain");
  row("---", "---", "---", "---", "---");
  for (const method of METHODS) {
    for (const setup of [base, ...others]) {
      const { allServersUs, busiestServerUs, busiestThreadUs } = costIn(setup, method);
      row(
        `${method.toLowerCase()}, ${setup.title}`,
        ...[allServersUs, busiestServerUs, busiestThreadUs].map((us) => `${us?.toFixed(0)} us`),
        setup === base ? "" : gainOf(base, setup, method).toFixed(1),
      );
    }
  }
}

function printGoals(base: Setup, others: readonly Setup[]): void {
  console.log("");
  row("", "goal", "calculated", "verdict");
  row("---", "---", "---", "---");
  for (const setup of others) {
    for (const method of METHODS) {
      const gain = gainOf(base, setup, method);
      const goal = setup.goals?.[method] ?? 0;
      const title = `${method.toLowerCase()}, ${setup.title}`;
      judge(title, `${goal} times 3 nodes`, `${gain.toFixed(2)} times`, gain >= goal);
    }
  }
}
