/** Tells an outage, in which a limiter may do as it was told, from a mistake, which it must never hide. */
import { type ClientError, GyreError } from "../contract/errors.ts";
import { isOwnError } from "../operations/own-errors.ts";

/** Enough for the first request of a window between continents, and for a failover after half of it. */
export const OUTAGE_TIMEOUT_MS = 2_000;
/** When a visitor who was refused without a decision should come again. */
export const OUTAGE_RETRY_MS = 1_000;

/** A request that timed out on its way, a namespace that is closed for a restore, and one that is at its rate limit. */
const STATUSES = [408, 423, 429];
const CODES = ["quota_exceeded", "receipt_dropped"];

/** Whether the same call may succeed later, without a change to the program or its token. */
export function isOutage(error: unknown, signal: AbortSignal | undefined): error is ClientError {
  if (!isOwnError(error, { signal })) return false;
  if (!(error instanceof GyreError)) return true;
  const { status, code, contended } = error;
  return status >= 500 || STATUSES.includes(status) || CODES.includes(code) || contended === true;
}
