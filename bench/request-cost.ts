/** What a request costs the servers, and how many requests a second that allows with more cores. Only arithmetic. */
import { median } from "./usual.ts";

/** For each server, the processor time so far of each of its threads, in microseconds by the thread's id. */
export type ThreadTimes = readonly ReadonlyMap<string, number>[];

/** Processor time for one request to the cluster, in microseconds. */
export interface Cost {
  readonly allServersUs: number;
  readonly busiestServerUs: number;
  /** Null for a server that moves its work between threads, as Go does: no one thread limits it. */
  readonly busiestThreadUs: number | null;
}

/** What the threads spent during a time. */
export interface Interval {
  readonly spent: ThreadTimes;
  readonly tookMs: number;
}

/** A thread that began between the two readings counts in full. */
export function spentBetween(before: ThreadTimes, after: ThreadTimes): ThreadTimes {
  return after.map(
    (threads, server) =>
      new Map([...threads].map(([id, us]) => [id, us - (before[server]?.get(id) ?? 0)])),
  );
}

/**
 * What the threads would have spent in `forMs` without requests. Each has the median of its rates, because an idle
 * interval may still hold work that a load has left behind.
 */
export function idleTimes(idle: readonly Interval[], forMs: number): ThreadTimes {
  const rateOf = (server: number, id: string): number =>
    median(idle.map(({ spent, tookMs }) => (spent[server]?.get(id) ?? 0) / tookMs));
  return (idle.at(-1)?.spent ?? []).map(
    (threads, server) => new Map([...threads.keys()].map((id) => [id, rateOf(server, id) * forMs])),
  );
}

/** The largest share that these threads have in the time of any one server. */
export function shareOf(spent: ThreadTimes, isChosen: (id: string) => boolean): number {
  const shares = spent.map((threads) => {
    const chosenUs = sum([...threads].flatMap(([id, us]) => (isChosen(id) ? us : [])));
    return chosenUs === 0 ? 0 : chosenUs / sum([...threads.values()]);
  });
  return Math.max(...shares);
}

/** The cost of the requests that succeeded between two readings. */
export function costOf(
  before: ThreadTimes,
  after: ThreadTimes,
  requests: number,
  hasFixedThreads: boolean,
): Cost {
  const threadsUs = spentBetween(before, after).map((threads) => [...threads.values()]);
  const serversUs = threadsUs.map(sum);
  return {
    allServersUs: sum(serversUs) / requests,
    busiestServerUs: Math.max(...serversUs) / requests,
    busiestThreadUs: hasFixedThreads ? Math.max(...threadsUs.flat()) / requests : null,
  };
}

/**
 * The most requests a second that processor time allows if each server has this many cores to itself. A thread can use
 * only one core, and all threads of a server share its cores, so the lower of these two limits holds. It is an upper
 * bound: it assumes that a request costs the same at that rate, and that no lock, disk or network limits it first.
 */
export function boundPerSecond({ busiestServerUs, busiestThreadUs }: Cost, cores: number): number {
  return 1e6 / Math.max(busiestServerUs / cores, busiestThreadUs ?? 0);
}

export function medianCost(costs: readonly Cost[]): Cost {
  const threadsUs = costs.flatMap(({ busiestThreadUs }) => busiestThreadUs ?? []);
  return {
    allServersUs: median(costs.map(({ allServersUs }) => allServersUs)),
    busiestServerUs: median(costs.map(({ busiestServerUs }) => busiestServerUs)),
    busiestThreadUs: threadsUs.length === 0 ? null : median(threadsUs),
  };
}

function sum(figures: readonly number[]): number {
  return figures.reduce((total, figure) => total + figure, 0);
}
