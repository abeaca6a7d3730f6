/** What a request costs the servers, and how many requests a second that allows with more cores. Only arithmetic. */

/** For each server, the processor time so far of each of its threads, in microseconds by the thread's id. */
export type ThreadTimes = readonly ReadonlyMap<string, number>[];

/** Processor time for one request to the cluster, in microseconds. */
export interface Cost {
  readonly allServersUs: number;
  readonly busiestServerUs: number;
  /** Null for a server that moves its work between threads, as Go does: no one thread limits it. */
  readonly busiestThreadUs: number | null;
}

/** The cost of the requests that succeeded between two readings. A thread that began in between counts in full. */
export function costOf(
  before: ThreadTimes,
  after: ThreadTimes,
  requests: number,
  hasFixedThreads: boolean,
): Cost {
  const threadsUs = after.map((threads, server) =>
    [...threads].map(([id, us]) => us - (before[server]?.get(id) ?? 0)),
  );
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

function sum(figures: readonly number[]): number {
  return figures.reduce((total, figure) => total + figure, 0);
}
