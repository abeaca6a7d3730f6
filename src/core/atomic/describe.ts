/** An atomic key's row as `explain` shows it. It reveals no value, lane or digest. */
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
}

/** @throws FormatError if the ledger is malformed. */
export function describeAtomic(row: CausalRecord | null, nowMs: number): AtomicView {
  return {
    promise: promiseOf(row),
    ballot: ballotOf(row),
    revision: valueSiblingOf(row)?.stamp ?? 0,
    receipts: countReceipts(row, nowMs),
  };
}

function countReceipts(row: CausalRecord | null, nowMs: number): number | null {
  const ledger = siblingIn(row, LEDGER_COLUMN);
  if (ledger === undefined || !isLive(ledger, nowMs)) return 0;
  if (!(ledger.value instanceof Uint8Array)) return null;
  return new Ledger(ledger.value, { passedMs: nowMs, startMs: nowMs }).size;
}
