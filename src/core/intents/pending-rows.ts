/** Recognizes the rows that transactions have yet to clean up. A ledger's metadata shows it, so the head is enough. */
import { assert } from "../base/assert.ts";
import { isBytes } from "../base/bytes.ts";
import { LEDGER_COLUMN, siblingIn } from "../records/atomic-columns.ts";
import type { CausalRecord } from "../records/version.ts";
import type { Pending } from "./attempt.ts";
import { pendingIn, type Traces } from "./traces.ts";
import { splitLedger } from "./traces-codec.ts";

const INTENT = '{"intent":true}';
const DECISIONS = '{"decisions":true}';
const BOTH = '{"intent":true,"decisions":true}';

/** The metadata of a ledger with these traces. */
export function ledgerMetadata({ intent, decisions }: Traces): string {
  if (intent === null) return decisions.length === 0 ? "" : DECISIONS;
  return decisions.length === 0 ? INTENT : BOTH;
}

export function hasIntent(row: CausalRecord | null): boolean {
  const metadata = metadataOf(row);
  return metadata === INTENT || metadata === BOTH;
}

export function hasDecisions(row: CausalRecord | null): boolean {
  const metadata = metadataOf(row);
  return metadata === DECISIONS || metadata === BOTH;
}

/** True if the row has an intent or a decision. */
export function isPending(row: CausalRecord | null): boolean {
  return metadataOf(row) !== "";
}

/** Null unless the row `isPending`. REQUIRES: such a row has its values. @throws FormatError */
export function pendingOf(row: CausalRecord | null): Pending | null {
  if (!isPending(row)) return null;
  const bytes = siblingIn(row, LEDGER_COLUMN)?.value;
  assert(isBytes(bytes), "a row must have its ledger to show what is pending");
  return pendingIn(splitLedger(bytes).traces);
}

/** True if an attempt was aborted at this key. The head does not show it, so it is false for a row without values. */
export function hasMarks(row: CausalRecord): boolean {
  const bytes = siblingIn(row, LEDGER_COLUMN)?.value;
  if (!isBytes(bytes)) return false;
  const { marks, fence } = splitLedger(bytes).traces;
  return marks.length > 0 || fence > 0;
}

function metadataOf(row: CausalRecord | null): string {
  return siblingIn(row, LEDGER_COLUMN)?.metadata ?? "";
}
