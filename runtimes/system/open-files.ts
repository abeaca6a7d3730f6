/** The limit on open files, which files and sockets share: how to stay below it, and how to report reaching it. */
import { closeSync, openSync, readdirSync, readFileSync, statSync } from "node:fs";
import { devNull } from "node:os";
import { OpenFilesError } from "../../src/env/files.ts";
import { clearInterval, monotonicMs, setInterval } from "./real-timers.ts";

/** Clients get all but this share of the limit, within these bounds. The rest is for files and peers. */
const RESERVED = { share: 1 / 4, min: 64, max: 1_024 } as const;
/** What a start needs for the database, the listeners and the health check thread. */
const START_FILES = 24;
const PROBE_MS = 1_000;
const REPORT_AGAIN_MS = 60_000;

export const RAISE_LIMIT =
  "Raise the limit on open files (ulimit -n, or LimitNOFILE under systemd)";

/** Read at once, because reading it needs a file descriptor. Null if unknown, as on systems other than Linux. */
const LIMIT = readLimit();

function readLimit(): number | null {
  try {
    const found = /^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "latin1"));
    return found === null ? null : Number(found[1]);
  } catch {
    return null;
  }
}

/** Each is null if unknown. */
export function openFiles(): { readonly count: number | null; readonly limit: number | null } {
  try {
    // Since Linux 6.2 the size is the count, which saves listing thousands of sockets.
    const count = statSync("/proc/self/fd").size || readdirSync("/proc/self/fd").length;
    return { count, limit: LIMIT };
  } catch (error) {
    return { count: nameOpenFiles(error) instanceof OpenFilesError ? LIMIT : null, limit: LIMIT };
  }
}

/** How many client connections leave the node enough file descriptors for its own work. */
export function clientConnectionsMax(limit: number | null = LIMIT): number {
  if (limit === null) return Number.POSITIVE_INFINITY;
  const reserved = Math.min(RESERVED.max, Math.max(RESERVED.min, limit * RESERVED.share));
  return Math.floor(Math.max(limit - reserved, limit * RESERVED.share));
}

/** How many of those connections may stay busy for good, as watches do. The rest is reserved for requests. */
export function longConnectionsMax(limit: number | null = LIMIT): number {
  const all = clientConnectionsMax(limit);
  return all - Math.min(RESERVED.max, Math.ceil(all * RESERVED.share));
}

/** Turns EMFILE and ENFILE into an OpenFilesError, and returns any other error unchanged. */
export function nameOpenFiles(cause: unknown): unknown {
  const { code, message } = (cause ?? {}) as {
    readonly code?: unknown;
    readonly message?: unknown;
  };
  // Deno leaves some errors without a code.
  const is = (name: string, errno: number): boolean =>
    code === name || String(message).includes(`(os error ${errno})`);
  if (is("ENFILE", 23)) {
    const text = "The system has run out of file descriptors (ENFILE)";
    return new OpenFilesError(`${text}. Raise its limit on open files (fs.file-max)`, { cause });
  }
  if (!is("EMFILE", 24)) return cause;
  const limit = LIMIT === null ? "" : `, limit ${LIMIT}`;
  const text = `The process has run out of file descriptors (EMFILE${limit})`;
  return new OpenFilesError(`${text}. ${RAISE_LIMIT}`, { cause });
}

/** The error that opening `count` more files would cause now, or null. */
export function lackOfFiles(count = 1): OpenFilesError | null {
  const opened: number[] = [];
  try {
    while (opened.length < count) opened.push(openSync(devNull, "r"));
    return null;
  } catch (error) {
    const named = nameOpenFiles(error);
    return named instanceof OpenFilesError ? named : null;
  } finally {
    for (const file of opened) closeSync(file);
  }
}

/** @throws Error if a start would fail midway, where SQLite and the runtimes do not say why. */
export function expectFilesForStart(): void {
  const cause = lackOfFiles(START_FILES);
  if (cause !== null) throw new Error(`Cannot start the node: ${cause.message}`, { cause });
}

/**
 * Calls `report` while no file descriptor is left, until the returned function is called. It has to poll, because all
 * three runtimes drop or ignore a connection that they cannot accept without raising an error.
 */
export function monitorOpenFiles(report: (error: OpenFilesError) => void): () => void {
  const seldom = oncePerMinute(report);
  const probe = setInterval(() => {
    const error = lackOfFiles();
    if (error !== null) seldom(error);
  }, PROBE_MS);
  probe.unref();
  return () => clearInterval(probe);
}

/** Passes on the first call, and drops those in the minute after it. */
export function oncePerMinute<T>(report: (value: T) => void): (value: T) => void {
  let nextMs = 0;
  return (value) => {
    if (monotonicMs() < nextMs) return;
    nextMs = monotonicMs() + REPORT_AGAIN_MS;
    report(value);
  };
}
