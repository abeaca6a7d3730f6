/** A member's end of the pipes to its supervisor. */
import { writeSync } from "node:fs";
import process from "node:process";
import { Worker } from "node:worker_threads";
import type { Logger } from "../../src/env/logger.ts";
import { type MemberReport, STOP_TIMEOUT_MS } from "../../src/program/platform/supervision.ts";
import { WATCHDOG_SCRIPT } from "./watchdog-script.generated.ts";
import type { WatchdogData } from "./watchdog-script.ts";

const STDOUT = 1;
const WATCHDOG_MEMORY = { maxYoungGenerationSizeMb: 1, maxOldGenerationSizeMb: 32 } as const;

/** Once it has resolved, the process outlives its parent by little more than `graceMs`. Never rejects. */
export function watchSupervisor(logger: Logger, graceMs = STOP_TIMEOUT_MS): Promise<void> {
  const thread = new Worker(WATCHDOG_SCRIPT, {
    eval: true,
    workerData: { parent: process.ppid, graceMs } satisfies WatchdogData,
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
