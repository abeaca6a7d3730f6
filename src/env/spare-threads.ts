import { LAST_RANK, Semaphore } from "../core/collections/semaphore.ts";

export const LIBUV_THREADS = 4;

/** For file operations that can wait. libuv has four threads, and the log's fsync must always find one. */
export const spareThreads = new Semaphore(3);

const writers = new Semaphore(2);

/** For operations that change files, and so may wait for an fsync. They leave one spare thread to reads. */
export function onWriteThread<T>(act: () => Promise<T>): Promise<T> {
  return writers.take(() => spareThreads.take(act));
}

/** Shared by all nodes of the process, like the pool. */
let readers: Semaphore | undefined;

/** Read-ahead gets what a large pool has beyond the usual threads, and otherwise shares the spare ones. */
export function readAheadThreads(
  pool: number,
): <T>(act: () => Promise<T>, isBackground: boolean) => Promise<T> {
  if (pool < LIBUV_THREADS) readers ??= new Semaphore(Math.max(1, pool - 1));
  readers ??= pool < 2 * LIBUV_THREADS ? spareThreads : new Semaphore(pool - LIBUV_THREADS);
  const permits = readers;
  return (act, isBackground) => permits.take(act, isBackground ? LAST_RANK : 0);
}

/** Shared like `readers`. */
let lookups: Semaphore | undefined;

/**
 * A name lookup may hold its thread for many seconds, so lookups get a quarter of the pool, out of the share of
 * read-ahead. In a pool of fewer than four threads, one lookup would be that whole share, and so it runs beside it.
 * A name's first lookup goes ahead of those that only refresh an address.
 */
export function lookupThreads(
  pool: number,
): <T>(act: () => Promise<T>, isFirst: boolean) => Promise<T> {
  lookups ??= new Semaphore(Math.max(1, Math.floor(pool / 4)));
  const permits = lookups;
  const onThread = readAheadThreads(pool);
  return (act, isFirst) =>
    permits.take(pool < LIBUV_THREADS ? act : () => onThread(act, false), isFirst ? 0 : 1);
}
