/**
 * Preloaded into a node (`--import` on Node, `--preload` on Bun). Reports each event loop stall to the parent process:
 * its length, and what the thread did during it.
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { isMainThread } from "node:worker_threads";

/** A longer interval costs less processor time, and may miss that much of a stall. */
const EVERY_MS = Number(process.env.LOOP_WATCH_MS ?? 5);
const REPORT_FROM_MS = 5;

/** This thread's time running and time waiting for a CPU, in ms. Linux only. */
function schedule() {
  try {
    const [ran, waited] = readFileSync("/proc/self/schedstat", "utf8").split(" ");
    return { ranMs: Number(ran) / 1e6, waitedMs: Number(waited) / 1e6 };
  } catch {
    return { ranMs: 0, waitedMs: 0 };
  }
}

if (isMainThread && process.send !== undefined) {
  let lastMs = performance.now();
  let last = schedule();
  const check = () => {
    const nowMs = performance.now();
    const now = schedule();
    const tookMs = nowMs - lastMs - EVERY_MS;
    if (tookMs >= REPORT_FROM_MS) {
      process.send?.({
        atMs: performance.timeOrigin + lastMs,
        tookMs,
        ranMs: now.ranMs - last.ranMs,
        waitedMs: now.waitedMs - last.waitedMs,
      });
    }
    lastMs = nowMs;
    last = now;
  };
  setInterval(check, EVERY_MS).unref();
  process.channel?.unref?.();
}
