import { Buffer } from "node:buffer";
import { closeSync, openSync, read, readSync } from "node:fs";
import process from "node:process";
import type { PageFile } from "../../src/env/files.ts";
import { readAheadThreads } from "../../src/env/spare-threads.ts";
import { coreWaitMs } from "./core-wait.ts";
import { monotonicMs } from "./real-timers.ts";
import { poolSize } from "./thread-pool.ts";

/** Deno reads through a duplicate of the descriptor, and closing that drops SQLite's lock on the file. */
export const CAN_READ_AHEAD = process.versions["deno"] === undefined;

/** Implements Files.openPages. */
export function openPageFile(path: string, waitedMs: () => number | null = coreWaitMs): PageFile {
  const onThread = readAheadThreads(poolSize());
  const probed = new Uint8Array(1);
  let file: number | null = openSync(path, "r");
  const descriptor = (): number => {
    if (file === null) throw new Error(`Cannot read ${path}: it was closed`);
    return file;
  };
  const readNow = (at: number, length: number): Promise<Uint8Array> =>
    new Promise((resolve, reject) => {
      const { buffer } = Buffer.allocUnsafeSlow(length);
      const bytes = new Uint8Array(buffer);
      read(descriptor(), bytes, 0, length, at, (error, count) => {
        if (error) reject(error);
        else resolve(count === length ? bytes : bytes.subarray(0, count));
      });
    });
  return {
    read: (at, length, isBackground) => onThread(() => readNow(at, length), isBackground),
    timeRead: (at) => {
      const waitedBeforeMs = waitedMs();
      // The first read warms the code and the processor's caches, whose cost would pass for that of a fast disk.
      readSync(descriptor(), probed, 0, 1, 0);
      const beganMs = monotonicMs();
      readSync(descriptor(), probed, 0, 1, at);
      const tookMs = monotonicMs() - beganMs;
      const waitedAfterMs = waitedMs();
      if (waitedBeforeMs === null || waitedAfterMs === null) return tookMs;
      // A thread that has slept for the disk then waits for a core, often behind the threads of read-ahead itself. That
      // can take many times as long as a read from an SSD, and so read-ahead would keep itself on.
      return Math.max(0, tookMs - (waitedAfterMs - waitedBeforeMs));
    },
    // It cannot wait for reads: a new connection may hold the lock by then. A late read of a reused descriptor names
    // its position, so it changes nothing.
    close: () => {
      closeSync(descriptor());
      file = null;
    },
  };
}
