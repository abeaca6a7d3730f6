/** Starts the thread that acts for a member whose event loop is blocked. */
import process from "node:process";
import type { Logger } from "../../src/env/logger.ts";
import { STOP_TIMEOUT_MS } from "../../src/program/platform/supervision.ts";
import { ownBlockingCalls } from "../system/blocking-calls.ts";
import { startThread } from "../system/start-thread.ts";
import { WATCHDOG_SCRIPT } from "./watchdog-script.generated.ts";
import type { WatchdogData } from "./watchdog-script.ts";

const WATCHDOG_POLL_MS = 1_000;
const WATCHDOG_MEMORY = { maxYoungGenerationSizeMb: 1, maxOldGenerationSizeMb: 32 } as const;

/**
 * Once it has resolved, the process outlives its parent by little more than `graceMs`, and reports the progress of a
 * call that blocks it. Never rejects.
 */
export function watchSupervisor(
  logger: Logger,
  graceMs = STOP_TIMEOUT_MS,
  pollMs = WATCHDOG_POLL_MS,
): Promise<void> {
  const data: WatchdogData = { parent: process.ppid, graceMs, pollMs, calls: ownBlockingCalls() };
  const thread = startThread(WATCHDOG_SCRIPT, data, WATCHDOG_MEMORY);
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
