/** The log of a node or a supervisor that owns its process. */
import process from "node:process";
import type { ServeConfig } from "../../src/config/config.ts";
import type { Logger } from "../../src/env/logger.ts";
import { exitWithoutWrites } from "../system/exit.ts";
import { openStderrLog, type SharedLog } from "../system/stderr-logger.ts";

/** Also logs the warnings of the configuration, and from now on SIGHUP and unhandled errors. */
export function openProcessLog(config: ServeConfig): SharedLog {
  const format = config.logFormat ?? (process.stderr.isTTY === true ? "text" : "json");
  const log = openStderrLog(config.logLevel, format);
  const { logger } = log;
  endOnUnhandled(logger);
  // Register early, so that SIGHUP cannot kill a node that is still loading its data.
  process.on("SIGHUP", () => logger.info("hangup-ignored"));
  for (const { event, fields } of config.warnings) logger.warn(event, fields);
  return log;
}

/** An unhandled error is a bug that leaves unknown state, so the node must not keep serving. */
function endOnUnhandled(logger: Logger): void {
  const end = (kind: string) => (cause: unknown) => {
    logger.error(kind, {
      error: cause instanceof Error ? (cause.stack ?? cause.message) : String(cause),
    });
    exitWithoutWrites(1);
  };
  // These come before the listeners of run-program.ts, which would print a trace that is no log line.
  process.prependListener("unhandledRejection", end("unhandled-rejection"));
  process.prependListener("uncaughtException", end("uncaught-exception"));
}
