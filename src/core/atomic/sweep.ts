/**
 * Removes the expired ledger of a key that nobody writes any more. It may hold a taken value, which must not stay on
 * disk for as long as the key does.
 */
import { LEDGER_KEPT_BYTES_MAX } from "../base/limits.ts";
import { isAtomicRecord, LEDGER_COLUMN, siblingIn } from "../records/atomic-columns.ts";
import type { CausalRecord } from "../records/version.ts";
import { promiseRecord, termOf } from "./columns.ts";

/** The content type of a ledger that holds a taken value, so that the head alone shows it. */
export const TAKEN_CONTENT_TYPE = "gyre/taken";

/**
 * A record whose merge removes the row's ledger and changes neither ballot nor promise, so it needs no round. Null if
 * the ledger is still needed, or not worth a write. The promise takes over the ledger's part in the reap horizon.
 */
export function ledgerSweep(row: CausalRecord, nowMs: number): CausalRecord | null {
  const ledger = siblingIn(row, LEDGER_COLUMN);
  if (ledger === undefined || nowMs < ledgerSweepMs(row)) return null;
  const { context, siblings } = promiseRecord(termOf(ledger.dot.counter));
  return { context: [ledger.dot, ...context], siblings };
}

/** From when `ledgerSweep` removes the row's ledger; Infinity for never. */
export function ledgerSweepMs(row: CausalRecord): number {
  const ledger = isAtomicRecord(row) ? siblingIn(row, LEDGER_COLUMN) : undefined;
  const hasTaken = ledger?.contentType === TAKEN_CONTENT_TYPE;
  const isWorthIt = ledger && (hasTaken || ledger.valueBytes > LEDGER_KEPT_BYTES_MAX);
  return (isWorthIt && ledger.expiresAtMs) || Number.POSITIVE_INFINITY;
}

/** The same, but Infinity unless the ledger holds a taken value. */
export function takenSweepMs(row: CausalRecord): number {
  const ledger = isAtomicRecord(row) ? siblingIn(row, LEDGER_COLUMN) : undefined;
  const hasTaken = ledger?.contentType === TAKEN_CONTENT_TYPE;
  return (hasTaken && ledger.expiresAtMs) || Number.POSITIVE_INFINITY;
}
