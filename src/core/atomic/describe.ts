/** An atomic key's row as `explain` shows it. It reveals no value, lane or digest, and names no other key. */
import { isBytes } from "../base/bytes.ts";
import { pendingOf } from "../intents/pending-rows.ts";
import { LEDGER_COLUMN, siblingIn } from "../records/atomic-columns.ts";
import { isLive } from "../records/record.ts";
import type { CausalRecord } from "../records/version.ts";
import { ballotOf, promiseOf, valueSiblingOf } from "./columns.ts";
import { Ledger } from "./ledger.ts";

export interface AtomicView {
  /** The highest term that the owner has promised. */
  readonly promise: number;
  /** The ballot under which it accepted its value; 0 for none. */
  readonly ballot: number;
  readonly revision: number;
  /** Unexpired receipts. Null if the ledger was not read. */
  readonly receipts: number | null;
  /** While a transaction locks the key: when its request arrived, in ms since 1970. */
  readonly lockedSinceMs?: number;
  /** The transactions that have committed at this key, and may have other keys to finish. Absent for none. */
  readonly decisions?: number;
}

/** @throws FormatError if the ledger is malformed. */
export function describeAtomic(row: CausalRecord | null, nowMs: number): AtomicView {
  const isRead = isBytes(siblingIn(row, LEDGER_COLUMN)?.value);
  const { holder = null, decisions = [] } = (isRead ? pendingOf(row) : null) ?? {};
  return {
    promise: promiseOf(row),
    ballot: ballotOf(row),
    revision: valueSiblingOf(row)?.stamp ?? 0,
    receipts: countReceipts(row, nowMs),
    ...(holder !== null && { lockedSinceMs: holder.arrivedMs }),
    ...(decisions.length > 0 && { decisions: decisions.length }),
  };
}

function countReceipts(row: CausalRecord | null, nowMs: number): number | null {
  const ledger = siblingIn(row, LEDGER_COLUMN);
  if (ledger === undefined || !isLive(ledger, nowMs)) return 0;
  if (!isBytes(ledger.value)) return null;
  return new Ledger(ledger.value, { passedMs: nowMs, startMs: nowMs }).size;
}
