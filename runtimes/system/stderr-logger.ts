/** The log of a node that owns its process. It goes to stderr, because stdout is for command output. */
import { constants, fstatSync, openSync, writeSync } from "node:fs";
import { Socket } from "node:net";
import process from "node:process";
import type { Logger, LostLines } from "../../src/env/logger.ts";
import { terminalName } from "../../src/program/text/output.ts";
import { withPriority } from "./journal.ts";
import { LogBuffer } from "./log-buffer.ts";
import { systemClock } from "./system-clock.ts";
import { createSystemLogger, type SystemLogLevel } from "./system-logger.ts";

const STDERR = 2;
/** How long a process that ends waits for the reader of its log. */
const FLUSH_MS = 3_000;
const FLUSH_PAUSE_MS = 2;
const IS_DENO = "Deno" in globalThis;
/** A pipe or a local socket takes a write of this size whole, or not at all. */
const ATOMIC_BYTES = process.platform === "linux" ? 4_096 : 512;

/** Above this, a supervisor stops reading its members' logs. */
const RELAY_BYTES_MAX = 2 ** 20;

/** A log to which a supervisor adds the lines of its members. As the only writer, it keeps every line whole. */
export interface SharedLog {
  readonly logger: Logger;
  /** Adds a line that another process has logged. It is not dropped if the caller respects `isBehind`. */
  relay(entry: object): void;
  isBehind(): boolean;
}

/** `text` is for a person at a terminal: `12:00:00.000 info  node-ready url=http://127.0.0.1:7070`. */
export function openStderrLog(level: SystemLogLevel, format: "json" | "text"): SharedLog {
  const shown = (line: string, lineLevel: string): string =>
    withPriority(escaped(format === "json" ? line : textOf(line)), lineLevel);
  const output = {
    write: openStderr(),
    report: (lost: LostLines) => shown(reportOf(lost), "error"),
  };
  const buffer = new LogBuffer(output, systemClock);
  const flush = (): void => {
    const untilMs = performance.now() + FLUSH_MS;
    const neverSet = new Int32Array(new SharedArrayBuffer(4));
    while (buffer.write() === "behind" && performance.now() < untilMs)
      Atomics.wait(neverSet, 0, 0, FLUSH_PAUSE_MS);
  };
  process.on("exit", flush);
  const logger = createSystemLogger(level, (line, kind, lineLevel) =>
    buffer.add(shown(line, lineLevel), kind),
  );
  return {
    logger: { ...logger, flush, lostLines: () => buffer.lost },
    relay: (entry) =>
      buffer.add(shown(JSON.stringify(entry), "level" in entry ? `${entry.level}` : ""), "admin"),
    isBehind: () => buffer.heldBytes > RELAY_BYTES_MAX,
  };
}

/** Writes are synchronous, because the last line before a crash is the one that matters. But they must not block. */
function openStderr(): (bytes: Uint8Array) => number {
  const target = nonBlockingStderr();
  return (bytes) => {
    let written = 0;
    try {
      // After a partial write Deno throws, and does not say how much it has written.
      while (written < bytes.length)
        written += writeSync(
          target.fd,
          bytes.subarray(written, IS_DENO ? written + ATOMIC_BYTES : undefined),
        );
    } catch (error) {
      if (written === 0 && (error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
    }
    return written;
  };
}

/** `socket` is kept because the descriptor would be closed with it. */
function nonBlockingStderr(): { readonly fd: number; readonly socket?: Socket } {
  // Node and Bun make a pipe or a socket non-blocking when `process.stderr` is first used.
  const isTerminal = process.stderr.isTTY === true;
  const information = fstatSync(STDERR);
  // A terminal may take a part of any write, so on Deno it stays blocking.
  if ((isTerminal && !IS_DENO) || information.isFIFO()) {
    try {
      // Flags of its own: any process that shares stderr can make that blocking again.
      const flags = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY;
      return { fd: openSync(`/proc/self/fd/${STDERR}`, flags) };
    } catch {
      // Only Linux has this path, and the pipe may belong to another user.
    }
  }
  if (IS_DENO && (information.isFIFO() || information.isSocket())) {
    try {
      return { fd: STDERR, socket: new Socket({ fd: STDERR, readable: false }).unref() };
    } catch {
      // Older versions of Deno cannot adopt a descriptor, and wait for the reader.
    }
  }
  return { fd: STDERR };
}

function reportOf(lost: LostLines): string {
  const count = Object.values(lost).reduce((sum, lines) => sum + lines, 0);
  const time = new Date().toISOString();
  return JSON.stringify({ time, level: "error", event: "log-lines-lost", count, ...lost });
}

/** Logs are read on terminals too. Some readers end a line at the two separators of Unicode, which JSON leaves. */
function escaped(line: string): string {
  return terminalName(line).replaceAll("\u2028", "\\u2028").replaceAll("\u2029", "\\u2029");
}

function textOf(line: string): string {
  const { time, level, event, ...fields } = JSON.parse(line) as Record<string, unknown>;
  const shown = Object.entries(fields).map(([name, value]) => `${name}=${quoted(value)}`);
  return [String(time).slice(11, 23), String(level).padEnd(7), event, ...shown].join(" ");
}

function quoted(value: unknown): string {
  const text = String(value);
  return /^[^\s"=]+$/.test(text) ? text : JSON.stringify(text);
}
