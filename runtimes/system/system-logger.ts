import { writeSync } from "node:fs";
import { configureSync, getLogger, type LogLevel, type LogRecord } from "@logtape/logtape";
import { terminalName } from "../../src/cli/kit/output.ts";
import type { LogFields, Logger } from "../../src/env/logger.ts";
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

const STDERR = 2;
/** Only a part of the last line was written. */
let isLineOpen = false;

/**
 * Logs one JSON object per line: `{"time":"2026-01-01T00:00:00.000Z","level":"info","event":"node-ready",...fields}`.
 * It writes to stderr, because stdout is for command output. LogTape's configuration is process-wide, so an application
 * that embeds a node supplies its own Logger instead.
 */
export function createSystemLogger(
  level: SystemLogLevel,
  write: (line: string) => void = writeStderr,
): Logger {
  configureSync({
    reset: true,
    sinks: { lines: (record) => write(withSourcePositions(formatLine(record))) },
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

/** Synchronous: the last line before a fail-stop is the one that matters. Logs are read on terminals too. */
export function writeStderr(line: string): void {
  // Some readers end a line at the two separators of Unicode, which JSON leaves as they are.
  const text = terminalName(line).replaceAll("\u2028", "\\u2028").replaceAll("\u2029", "\\u2029");
  const bytes = Buffer.from(`${isLineOpen ? "\n" : ""}${text}\n`);
  let written = 0;
  try {
    while (written < bytes.length) written += writeSync(STDERR, bytes, written);
  } catch {
    // A closed (EPIPE) or slow (EAGAIN) log reader must not stop the store.
  }
  if (written > 0) isLineOpen = written < bytes.length;
}
