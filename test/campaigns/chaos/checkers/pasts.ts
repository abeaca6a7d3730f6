import { NONE, type Operation, type Writes } from "../history.ts";

/** By put number: the writes that it had seen. Omits puts that were definitely not stored. */
export function pastsOf(operations: readonly Operation[]): Map<number, Writes> {
  const pasts = new Map<number, Writes>();
  for (const { kind, write, past, outcome } of operations) {
    if (kind === "put" && write !== null && outcome !== "fail") pasts.set(write, past);
  }
  return pasts;
}

/** The writes that the shown values had seen, excluding the values themselves. */
export function seenBy(shown: readonly number[], pasts: ReadonlyMap<number, Writes>): Writes {
  let seen = NONE;
  for (const write of shown) seen |= pasts.get(write) ?? NONE;
  return seen;
}

/** The writes seen by any delete that may have taken effect by then. */
export function deletedBy(operations: readonly Operation[], byMs: number): Writes {
  let deleted = NONE;
  for (const { kind, outcome, invokedMs, past } of operations) {
    if (kind === "delete" && outcome !== "fail" && invokedMs < byMs) deleted |= past;
  }
  return deleted;
}
