import { readFileSync } from "node:fs";

/**
 * How long this thread has waited in the run queue, which includes the time for which a cgroup's CPU limit has
 * throttled it. Null on systems other than Linux, on kernels without this file, and while no file descriptor is free.
 */
export function coreWaitMs(read: () => string = readStatistics): number | null {
  try {
    // Nanoseconds on a core, nanoseconds in the run queue, and the number of time slices.
    const found = /^\d+ (\d+) \d+/.exec(read());
    return found === null ? null : Number(found[1]) / 1e6;
  } catch {
    return null;
  }
}

function readStatistics(): string {
  return readFileSync("/proc/thread-self/schedstat", "latin1");
}
