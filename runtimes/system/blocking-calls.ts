/**
 * Lets another thread tell a long call from a hang. The event loop announces each call of SQLite in shared memory,
 * because any of them may take as long as the database is large. The other thread asks the kernel whether the call
 * makes progress. See docs/internals/supervisor.md#long-work-is-spared-while-it-progresses.
 */
import { readlinkSync } from "node:fs";
import process from "node:process";
import { readIfThere } from "./read-if-there.ts";

/** What the observing thread needs, as part of its `workerData`. */
export interface BlockingCalls {
  /** The 32-bit words of `WORD`. */
  readonly words: SharedArrayBuffer;
  /** The directory in /proc of the thread that makes the calls. Null if the system has none. */
  readonly thread: string | null;
}

/** `number` counts the calls. `kind` is that of the one under way, or 0. */
const WORD = { number: 0, kind: 1 } as const;
/** A `wait` is for another thread, which does the work. */
export const CALL = { work: 1, wait: 2 } as const;
/** Far more processor time than the observing thread itself uses between two checks. */
const CPU_STEP_US = 100_000;

const shared = new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT);
const words = new Int32Array(shared);

/** Only for a call that ends by itself unless its disk hangs. Plain stores suffice, and a put makes several calls. */
export function beginBlockingCall(kind: (typeof CALL)[keyof typeof CALL] = CALL.work): void {
  words[WORD.number] = ((words[WORD.number] ?? 0) + 1) | 0;
  words[WORD.kind] = kind;
}

export function endBlockingCall(): void {
  words[WORD.kind] = 0;
}

/** Those of the calling thread. */
export function ownBlockingCalls(): BlockingCalls {
  try {
    return { words: shared, thread: `/proc/${readlinkSync("/proc/thread-self")}` };
  } catch {
    return { words: shared, thread: null };
  }
}

/**
 * Returns a check for the observing thread: whether one call has been under way since the previous check, and has made
 * progress. A loop that never ends does not count, however many calls it makes.
 */
export function observeProgress(calls: BlockingCalls, measure = workDone): () => boolean {
  const observed = new Int32Array(calls.words);
  let last: { readonly number: number; readonly work: number } | null = null;
  return () => {
    const kind = Atomics.load(observed, WORD.kind);
    const number = Atomics.load(observed, WORD.number);
    const before = last;
    last = kind === 0 ? null : { number, work: measure(calls.thread, kind) };
    return last !== null && before?.number === number && last.work > before.work;
  };
}

/** A figure that grows while the call reads or writes. */
function workDone(thread: string | null, kind: number): number {
  if (thread === null) {
    const { user, system } = process.cpuUsage();
    return Math.floor((user + system) / CPU_STEP_US);
  }
  // The process's `rchar` would include these very reads.
  if (kind === CALL.wait) return sumOf("/proc/self/io", /^(?:read|write)_bytes: (\d+)/gm);
  // A long fsync transfers no bytes of its own, but the disk wakes the thread as it proceeds.
  const wakeUps = sumOf(`${thread}/status`, /^voluntary_ctxt_switches:\s+(\d+)/gm);
  return wakeUps + sumOf(`${thread}/io`, /^[rw]char: (\d+)/gm);
}

function sumOf(path: string, figures: RegExp): number {
  return [...readIfThere(path).matchAll(figures)].reduce((sum, [, n]) => sum + Number(n), 0);
}
