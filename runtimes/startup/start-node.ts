/** Runs a node that owns its process: it logs to stderr and exits on unhandled errors. */
import process from "node:process";
import type { ServeConfig } from "../../src/config/config.ts";
import type { Logger } from "../../src/env/logger.ts";
import { exitWithoutWrites } from "../system/exit.ts";
import { createStderrLogger } from "../system/stderr-logger.ts";
import { createSystemEnv } from "../system/system-env.ts";
import { runNode, type StartedNode } from "./run-node.ts";
import type { RuntimeParts } from "./runtime-parts.ts";

/** @throws Error as `runNode` does. */
export async function startNode(
  parts: RuntimeParts,
  config: ServeConfig,
  isStopping: () => boolean,
): Promise<Pick<StartedNode, "removed" | "stop">> {
  const format = config.logFormat ?? (process.stderr.isTTY === true ? "text" : "json");
  const logger = createStderrLogger(config.logLevel, format);
  endOnUnhandled(logger);
  // Register early, so that SIGHUP cannot kill a node that is still loading its data.
  process.on("SIGHUP", () => logger.info("hangup-ignored"));
  for (const { event, fields } of config.warnings) logger.warn(event, fields);
  return await runNode(parts, config, { env: await createSystemEnv(logger), isStopping });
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
