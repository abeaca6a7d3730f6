import { configureSync, getLogger, type LogLevel, type LogRecord } from "@logtape/logtape";
import type { LineKind, LogFields, Logger } from "../../src/env/logger.ts";
import { withSourcePositions } from "./source-positions.ts";

/** The lowest level that is logged. `silent` logs nothing. */
export type SystemLogLevel = "debug" | "info" | "warn" | "error" | "silent";

const LOGTAPE_LEVEL: Readonly<Record<SystemLogLevel, LogLevel | null>> = {
  debug: "debug",
  info: "info",
  warn: "warning",
  error: "error",
  silent: null,
};

/**
 * Logs one JSON object per line: `{"time":"2026-01-01T00:00:00.000Z","level":"info","event":"node-ready",...fields}`.
 * LogTape's configuration is process-wide, so an application that embeds a node supplies its own Logger instead.
 */
export function createSystemLogger(
  level: SystemLogLevel,
  write: (line: string, kind: LineKind, level: LogLevel) => void,
): Logger {
  configureSync({
    reset: true,
    sinks: {
      lines: (record) =>
        write(withSourcePositions(formatLine(record)), kindOf(record), record.level),
    },
    loggers: [
      { category: "gyre", lowestLevel: LOGTAPE_LEVEL[level], sinks: ["lines"] },
      { category: "gyre-audit", lowestLevel: level === "silent" ? null : "info", sinks: ["lines"] },
      { category: ["logtape", "meta"], lowestLevel: "error", sinks: ["lines"] },
    ],
  });
  const logger = getLogger("gyre");
  const auditLogger = getLogger("gyre-audit");
  // LogTape fills {placeholders} of a message; an event name has none.
  return {
    debug: (event: string, fields?: LogFields) => logger.debug(event, fields ?? {}),
    info: (event: string, fields?: LogFields) => logger.info(event, fields ?? {}),
    warn: (event: string, fields?: LogFields) => logger.warn(event, fields ?? {}),
    error: (event: string, fields?: LogFields) => logger.error(event, fields ?? {}),
    audit: (event: string, fields: LogFields) => auditLogger.info(event, fields),
  };
}

function formatLine(record: LogRecord): string {
  return JSON.stringify({
    time: new Date(record.timestamp).toISOString(),
    level: record.level,
    event: record.rawMessage,
    ...record.properties,
  });
}

function kindOf({ category, level, properties }: LogRecord): LineKind {
  if (category[0] !== "gyre-audit") return level === "error" ? "error" : "other";
  return String(properties["action"]).startsWith("key.") ? "write" : "admin";
}
