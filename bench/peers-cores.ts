/**
 * The part of bench/peers.ts with `--cores`: three machines of several members take turns with the other stores, so
 * that what the members cost in addition is measured. Deeper queues make larger batches and cheaper requests, so every
 * store has the same number of requests in flight. Each member has as many as a node has in the other parts.
 */
import { Load } from "./load.ts";
import { type Costed, type CostRow, type Outcome, printCosts, withCost } from "./peers-costs.ts";
import type { SmallLoad, Store } from "./peers-stores.ts";
import { fill, keysOf } from "./scale/cores.ts";
import {
  type Method,
  routedTargets,
  sendLoad,
  sharedTargets,
  type Target,
} from "./scale/cores-load.ts";
import { Machines } from "./scale/machines.ts";
import { REGIONS } from "./servers.ts";

export interface CoresPart {
  readonly cores: number;
  readonly port: number;
  readonly rounds: number;
  /** The members' load is a number of requests, which grows with these two. */
  readonly seconds: number;
  readonly warmupSeconds: number;
}

const METHODS = ["GET", "PUT"] as const;
/** A third of the usual 64. */
const CONNECTIONS_PER_MEMBER = 21;
/** What a member gets for each second of a turn. Gets are cheaper. */
const TURN_REQUESTS = { GET: 800, PUT: 400 } as const;
/** Likewise for the warm-up, in each of the two ways of asking. 16 s make 6,400 puts, which the JIT compiler needs. */
const WARMUP_REQUESTS = { GET: 400, PUT: 200 } as const;

interface Contender extends CostRow {
  readonly rounds: Costed[];
  run(): Promise<Costed>;
}

/** Prints a table for gets and one for puts. Returns how many measured requests the machines failed. */
export async function compareCores(
  part: CoresPart,
  stores: readonly Store[],
  small: SmallLoad,
  progress: (line: string) => void,
): Promise<number> {
  const { cores } = part;
  const members = REGIONS.length * cores;
  const connections = CONNECTIONS_PER_MEMBER * members;
  progress(`--cores ${cores}: starting ${members} members`);
  const machines = new Machines("node", part.port, cores);
  await machines.start();
  await fill(machines, progress);
  const ways = new Map([
    ["one address", sharedTargets(machines, keysOf(machines))],
    ["routing client", await routedTargets(machines, keysOf(machines))],
  ]);
  for (const method of METHODS) {
    progress(`--cores ${cores}: warming up ${method}`);
    const requests = WARMUP_REQUESTS[method] * part.warmupSeconds * members;
    for (const targets of ways.values()) await send(targets, method, requests);
  }
  let failed = 0;
  for (const method of METHODS) {
    const requests = TURN_REQUESTS[method] * part.seconds * members;
    const withMembers = [...ways].map(
      ([way, targets]): Contender => ({
        title: `Gyre on Node, --cores ${cores}, ${way}`,
        hasMembers: true,
        rounds: [],
        run: () =>
          withCost({ servers: machines.servers, wire: "http" }, () =>
            send(targets, method, requests),
          ),
      }),
    );
    const others = stores.map(
      (store): Contender => ({
        title: store.title,
        rounds: [],
        run: () => withCost(store, () => new Load({ ...small(store, method), connections }).run()),
      }),
    );
    const all = [...others, ...withMembers];
    for (let round = 0; round < part.rounds; round++) {
      progress(`--cores ${cores}: ${method} round ${round + 1}`);
      for (const { rounds, run } of round % 2 === 0 ? all : all.toReversed())
        rounds.push(await run());
    }
    printCosts(`${method.toLowerCase()}s of 100 bytes, ${connections} in flight`, all, cores);
    for (const { failures } of withMembers.flatMap(({ rounds }) => rounds)) failed += failures;
  }
  await machines.remove();
  return failed;
}

async function send(
  targets: readonly Target[],
  method: Method,
  requests: number,
): Promise<Outcome> {
  const beganMs = performance.now();
  const load = { method, requests, connections: CONNECTIONS_PER_MEMBER };
  const { sent, failures } = await sendLoad(targets, load);
  const succeeded = sent - failures.length;
  const perSecond = (1_000 * succeeded) / (performance.now() - beganMs);
  return { perSecond, succeeded, failures: failures.length };
}
