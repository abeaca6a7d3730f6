/**
 * A member stops when its supervisor's pipe closes, but not if its event loop hangs. This thread then kills it. It also
 * reports long work, which the supervisor would take for a hang.
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { parentPort, workerData } from "node:worker_threads";
import { type BlockingCalls, observeProgress } from "../system/blocking-calls.ts";
import { report } from "./member-report.ts";

export interface WatchdogData {
  /** The supervisor's process id. */
  readonly parent: number;
  /** How long the member may take to stop by itself. */
  readonly graceMs: number;
  readonly pollMs: number;
  readonly calls: BlockingCalls;
}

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

const { parent, graceMs, pollMs, calls } = workerData as WatchdogData;
const hasProgressed = observeProgress(calls);
const poll = setInterval(() => {
  if (currentParent() === parent) {
    if (hasProgressed()) report({ kind: "working" });
    return;
  }
  clearInterval(poll);
  setTimeout(() => process.kill(process.pid, "SIGKILL"), graceMs);
}, pollMs);
parentPort?.postMessage("watching");
