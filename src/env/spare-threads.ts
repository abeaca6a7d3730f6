import { Semaphore } from "../core/collections/semaphore.ts";

/** For file operations that can wait. libuv has four threads, and the log's fsync must always find one. */
export const spareThreads = new Semaphore(3);

const writers = new Semaphore(2);

/** For operations that change files, and so may wait for an fsync. They leave one spare thread to reads. */
export function onWriteThread<T>(act: () => Promise<T>): Promise<T> {
  return writers.take(() => spareThreads.take(act));
}
