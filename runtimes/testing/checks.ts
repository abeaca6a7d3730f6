/** Checks the arguments of a test store. A misspelt option is an error, because the test would check something else. */
import { cannotUse, checkType, wrongType } from "../../src/client/contract/checks.ts";
import { closestName } from "../../src/config/config-names.ts";
import type { TestStoreOptions } from "./types.ts";

/** The end of the year 2999. Every time in a key's record must fit its format, also with a TTL added. */
const TIME_MS_MAX = Date.UTC(3000, 0) - 1;

export function checkOptions(what: string, options: unknown, known: readonly string[]): void {
  checkRecord(`the options of ${what}`, options, `an object with some of ${known.join(", ")}`);
  for (const name of Object.keys(options)) {
    if (known.includes(name)) continue;
    const meant = closestName(name, known);
    const hint =
      meant === undefined ? `want some of ${known.join(", ")}` : `did you mean ${meant}?`;
    throw cannotUse(`the option ${JSON.stringify(name)} of ${what}: ${hint}`);
  }
}

export function checkStoreOptions(options: TestStoreOptions): void {
  checkOptions("createTestStore", options, ["namespaces", "now", "requireTokens", "log"]);
  checkType("requireTokens", options.requireTokens, "boolean");
  const { namespaces = {}, log } = options;
  checkRecord("namespaces", namespaces, 'an object such as { site: { kind: "atomic" } }');
  for (const [name, settings] of Object.entries(namespaces))
    checkRecord(`the settings of "${name}"`, settings, 'an object such as { kind: "atomic" }');
  const levels = ["info", "warn", "error"] as const;
  if (log !== undefined && levels.some((level) => typeof log?.[level] !== "function"))
    throw wrongType("log", log, "an object with info, warn and error, such as console");
}

/** In ms since 1970. */
export function startTimeOf(now: unknown = Date.now()): number {
  // Not `instanceof`: fake timers replace the class Date.
  const isDate = Object.prototype.toString.call(now) === "[object Date]";
  const ms = isDate ? Number(now) : now;
  if (typeof ms !== "number") throw wrongType("now", now, "a Date, or milliseconds since 1970");
  if (ms >= 0 && ms <= TIME_MS_MAX) return Math.floor(ms);
  throw new RangeError(
    `Cannot start a test store at ${ms} ms since 1970: pass a time in the years 1970 to 2999 as the option now`,
  );
}

export function checkAdvance(ms: unknown, nowMs: number): void {
  if (typeof ms !== "number") throw wrongType("the argument of advance", ms, "milliseconds");
  if (ms >= 0 && nowMs + ms <= TIME_MS_MAX) return;
  throw new RangeError(
    `Cannot advance by ${ms} ms: want 0 or more, up to the end of the year 2999`,
  );
}

export function checkRetryAfter(seconds: unknown): void {
  if (typeof seconds !== "number") throw wrongType("retryAfterSeconds", seconds, "a number");
  if (!Number.isSafeInteger(seconds) || seconds < 1)
    throw new RangeError(`Cannot use ${seconds} as retryAfterSeconds: want a whole number from 1`);
}

function checkRecord(name: string, value: unknown, want: string): asserts value is object {
  if (Object.prototype.toString.call(value) !== "[object Object]")
    throw wrongType(name, value, want);
}
