/** A member's end of the pipes to its supervisor. */
import { writeSync } from "node:fs";
import process from "node:process";
import { Worker } from "node:worker_threads";
import type { Logger } from "../../src/env/logger.ts";
import { type MemberReport, STOP_TIMEOUT_MS } from "../../src/program/platform/supervision.ts";

const STDOUT = 1;

/**
 * A member stops when its supervisor's pipe closes, but not if its event loop hangs. This thread then kills it. It is a
 * string because a single executable has no second file to start a thread from.
 */
const WATCHDOG_THREAD = `
"use strict";
const { parentPort, workerData } = require("node:worker_threads");
const { parent, graceMs } = workerData;
const { readFileSync } = require("node:fs");
function currentParent() {
  if (process.platform !== "linux") return process.ppid;
  try {
    return Number(/^PPid:\\s+(\\d+)/m.exec(readFileSync("/proc/self/status", "latin1"))[1]);
  } catch {
    // Out of file descriptors.
    return process.ppid;
  }
}
const poll = setInterval(() => {
  if (currentParent() === parent) return;
  clearInterval(poll);
  setTimeout(() => process.kill(process.pid, "SIGKILL"), graceMs);
}, 1000);
parentPort.postMessage("watching");
`;
const WATCHDOG_MEMORY = { maxYoungGenerationSizeMb: 1, maxOldGenerationSizeMb: 32 } as const;

/** Once it has resolved, the process outlives its parent by little more than `graceMs`. Never rejects. */
export function watchSupervisor(logger: Logger, graceMs = STOP_TIMEOUT_MS): Promise<void> {
  const thread = new Worker(WATCHDOG_THREAD, {
    eval: true,
    workerData: { parent: process.ppid, graceMs },
    resourceLimits: WATCHDOG_MEMORY,
    execArgv: [],
  });
  return new Promise((resolve) => {
    thread.on("error", (error) => {
      logger.error("watchdog-failed", { error: String(error) });
      resolve();
    });
    thread.once("message", () => {
      thread.unref();
      resolve();
    });
  });
}

/** Synchronous, because the member may exit next. A member's few reports never fill the pipe. */
export function report(report: MemberReport): void {
  try {
    writeSync(STDOUT, `${JSON.stringify(report)}\n`);
  } catch {
    // The supervisor is gone, and has closed standard input too.
  }
}
