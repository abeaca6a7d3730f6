/** Parses `--ttl` and `--expires`. */

import { counted } from "../../core/base/counted.ts";
import { orNull } from "../../core/base/or-null.ts";
import { usageError } from "../platform/errors.ts";
import { durationMsOf } from "./duration.ts";
import { isoTime } from "./output.ts";

const SECONDS = /^\d{1,15}(\.\d{1,20})?$/;
/**
 * A date with an optional time and zone, in ISO 8601 or as databases write it: `+00` (PostgreSQL), ` +01:00` (SQL
 * Server), ` UTC` (BigQuery), ` +0100 CET` (Go). Any other name without an offset is ambiguous, as `CST` is.
 */
const DATE =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?)(?: ?(?:(Z|UTC|GMT)|([+-]\d\d(?::?\d\d)?)(?: (?![AP]M$)[A-Z]{2,5})?))?)?$/i;
/** The year 2001. A smaller number was probably meant as a TTL. */
const EARLIEST_SECONDS = 1_000_000_000;
/** The end of the year 9999, the store's limit. A larger number is probably in milliseconds. */
const LAST_SECONDS = 253_402_300_800;

/** For the help of a flag that `parseTtl` reads. */
export const TTL_FORMS = "seconds, or as in 90s, 15m, 1h or 7d";

/** Returns seconds. @throws CliError (usage) */
export function parseTtl(given: string | undefined, flag = "--ttl"): number | undefined {
  if (given === undefined) return undefined;
  if (SECONDS.test(given)) return Number(given);
  const ms = durationMsOf(given);
  if (ms !== undefined) return ms / 1000;
  const date = flag === "--ttl" && DATE.test(given) ? `. For a date, use --expires ${given}` : "";
  throw usageError(
    `Cannot use ${flag} ${JSON.stringify(given)}, want seconds such as 3600 or 0.5, ` +
      `or a whole number and s, m (minutes), h or d, as in 90m${date}`,
  );
}

export interface Expiry {
  readonly unixSeconds: number;
  /** Explains to the user how the time was interpreted. */
  readonly note?: string;
}

/** A date without a zone is in UTC, regardless of the local zone. @throws CliError (usage) */
export function parseExpires(given: string | undefined): Expiry | undefined {
  if (given === undefined) return undefined;
  if (SECONDS.test(given)) return { unixSeconds: checkedSeconds(given) };
  const { ms, hasZone } = readDate(given);
  if (ms === null) {
    throw usageError(
      `Cannot use --expires ${JSON.stringify(given)}, want a date such as 2030-01-31 or 2030-01-31T18:00+01:00, ` +
        "or unix seconds such as 1893456000",
    );
  }
  const unixSeconds = ms / 1000;
  if (hasZone) return { unixSeconds };
  return { unixSeconds, note: `Expires at ${isoTime(ms)}: a date without a zone is in UTC\n` };
}

/** Unix milliseconds. Null unless the text is a time with its zone. */
export function zonedTimeMs(text: string): number | null {
  const { ms, hasZone } = readDate(text);
  return hasZone ? ms : null;
}

function readDate(text: string): { readonly ms: number | null; readonly hasZone: boolean } {
  const [, day, time = "00:00", utc, offset] = DATE.exec(text) ?? [];
  if (day === undefined) return { ms: null, hasZone: false };
  const ms = orNull(
    () => Temporal.Instant.from(`${day}T${time}${offset ?? "Z"}`).epochMilliseconds,
  );
  return { ms, hasZone: (utc ?? offset) !== undefined };
}

function checkedSeconds(given: string): number {
  const seconds = Number(given);
  if (seconds < EARLIEST_SECONDS) {
    throw usageError(
      `Cannot use --expires ${given}: as unix seconds that is ${isoTime(seconds * 1000)}. For ${counted(seconds, "second")} from now, use --ttl ${given}`,
    );
  }
  if (seconds > LAST_SECONDS) {
    throw usageError(
      `Cannot use --expires ${given}: that is after the year 9999. Are these milliseconds? Want unix seconds, such as ${Math.floor(seconds / 1000)}`,
    );
  }
  return seconds;
}
