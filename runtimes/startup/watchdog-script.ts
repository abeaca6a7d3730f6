/**
 * A member stops when its supervisor's pipe closes, but not if its event loop hangs. This thread then kills it. After a
 * change, run `npm run build:threads`.
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { parentPort, workerData } from "node:worker_threads";

export interface WatchdogData {
  /** The supervisor's process id. */
  readonly parent: number;
  /** How long the member may take to stop by itself. */
  readonly graceMs: number;
}

const POLL_MS = 1_000;

function currentParent(): number {
  if (process.platform !== "linux") return process.ppid;
  try {
    const status = readFileSync("/proc/self/status", "latin1");
    return Number(/^PPid:\s+(\d+)/m.exec(status)?.[1] ?? process.ppid);
  } catch {
    // Out of file descriptors.
    return process.ppid;
  }
}

const { parent, graceMs } = workerData as WatchdogData;
const poll = setInterval(() => {
  if (currentParent() === parent) return;
  clearInterval(poll);
  setTimeout(() => process.kill(process.pid, "SIGKILL"), graceMs);
}, POLL_MS);
parentPort?.postMessage("watching");
