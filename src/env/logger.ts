export type LogFields = Readonly<Record<string, string | number | boolean | null | undefined>>;

/** `admin` and `write` are audit events. `other` is every line below the level `error`. */
export type LineKind = "admin" | "error" | "write" | "other";
export type LostLines = Readonly<Record<LineKind, number>>;

/** Structured: an event name in kebab-case and fields, never a sentence to parse. */
export interface Logger {
  debug(event: string, fields?: LogFields): void;
  info(event: string, fields?: LogFields): void;
  warn(event: string, fields?: LogFields): void;
  error(event: string, fields?: LogFields): void;
  /** Like `info`, but logged at every level. Without it, `info` is used. */
  audit?(event: string, fields: LogFields): void;
  /** For a logger with a buffer: the lines that did not fit, since the start. */
  lostLines?(): LostLines;
  /** Blocks until the buffer is written, for a few seconds at most. Only for a process that is about to end. */
  flush?(): void;
}
