/** Parses `--ttl` and `--expires`. */

import { counted } from "../../core/base/counted.ts";
import { orNull } from "../../core/base/or-null.ts";
import { usageError } from "../platform/errors.ts";
import { durationMsOf } from "./duration.ts";
import { isoTime } from "./output.ts";

const SECONDS = /^\d{1,15}(\.\d{1,20})?$/;
/** ISO 8601: a date with an optional time and zone. */
const DATE = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?)(Z|[+-]\d\d:?\d\d)?)?$/i;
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
  const [, day = "", time = "00:00", zone] = DATE.exec(given) ?? [];
  const ms = orNull(() => Temporal.Instant.from(`${day}T${time}${zone ?? "Z"}`).epochMilliseconds);
  if (ms === null) {
    throw usageError(
      `Cannot use --expires ${JSON.stringify(given)}, want a date such as 2030-01-31 or 2030-01-31T18:00+01:00, ` +
        "or unix seconds such as 1893456000",
    );
  }
  const unixSeconds = ms / 1000;
  if (zone !== undefined) return { unixSeconds };
  return { unixSeconds, note: `Expires at ${isoTime(ms)}: a date without a zone is in UTC\n` };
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
