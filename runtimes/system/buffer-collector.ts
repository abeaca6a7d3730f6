/**
 * Frees short-lived buffers by minor garbage collections. Left alone, V8 starts a full collection for every 32 MiB of
 * new buffers, and a request with a large value leaves several behind (docs/development/profiling.md#large-buffers).
 */
import { setTimeout } from "node:timers";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Well below V8's 32 MiB, because a check comes late when a turn of the event loop is long. */
const GROWTH_BYTES_MAX = 12 * 1024 * 1024;
/** The checks are spaced so that about this much is allocated between two of them. */
const BYTES_BETWEEN_CHECKS = GROWTH_BYTES_MAX / 4;
/** At the fastest, a node allocates those bytes in about this time. */
const PAUSE_MIN_MS = 2;
/** An idle node checks this often. A sudden load may cause a full collection before the first check. */
const PAUSE_MAX_MS = 200;

/**
 * Polls the size of all buffers, since most are allocated by sockets and SQLite. REQUIRES: the runtime is Node, and
 * the process is Gyre's own.
 */
export function startBufferCollector(): void {
  let collect: (() => void) | undefined;
  let lastBytes = bufferBytes();
  let leastBytes = lastBytes;
  const check = (pauseMs: number): void => {
    const bytes = bufferBytes();
    const isBusy = Math.abs(bytes - lastBytes) > BYTES_BETWEEN_CHECKS;
    lastBytes = bytes;
    leastBytes = Math.min(leastBytes, bytes);
    if (bytes - leastBytes > GROWTH_BYTES_MAX) {
      collect ??= minorCollection();
      collect();
      lastBytes = bufferBytes();
      leastBytes = lastBytes;
    }
    const nextMs = isBusy
      ? Math.max(PAUSE_MIN_MS, pauseMs / 4)
      : Math.min(PAUSE_MAX_MS, pauseMs * 1.25);
    setTimeout(check, Math.round(nextMs), nextMs).unref();
  };
  check(PAUSE_MAX_MS);
}

function bufferBytes(): number {
  return getHeapStatistics().external_memory;
}

/** V8 offers `gc` only to a context that is created while its flag is set. */
function minorCollection(): () => void {
  setFlagsFromString("--expose-gc");
  const gc = runInNewContext("gc") as NodeJS.GCFunction;
  setFlagsFromString("--no-expose-gc");
  return () => gc({ type: "minor" });
}
