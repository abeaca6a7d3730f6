import { Semaphore } from "../core/collections/semaphore.ts";

/** For file operations that can wait. libuv has four threads, and the log's fsync must always find one. */
export const spareThreads = new Semaphore(3);
