/**
 * How the record of an atomic key is recognized. It has up to three columns of one reserved actor, with one sibling
 * each (docs/internals/atomic-format.md). Only the value column is data: the other two belong to the consensus.
 */
import type { ActorId } from "../base/ids.ts";
import type { CausalRecord, Sibling } from "./version.ts";

/** A node's actor is random, so it never equals this one. */
export const ATOMIC_ACTOR = "gyre/atomic/key/" as ActorId;

/** The epoch of each column. */
export const VALUE_COLUMN = 0;
export const LEDGER_COLUMN = 1;
export const PROMISE_COLUMN = 2;

export function isAtomicRecord(record: CausalRecord): boolean {
  return record.context[0]?.actor === ATOMIC_ACTOR;
}

/** The sibling in one column of an atomic record. */
export function siblingIn(record: CausalRecord | null, column: number): Sibling | undefined {
  return record?.siblings.find(({ dot }) => dot.epoch === column && dot.actor === ATOMIC_ACTOR);
}

/** The part of a record that clients wrote: the value column of an atomic record, and any other record as it is. */
export function dataOf(record: CausalRecord): CausalRecord {
  if (!isAtomicRecord(record)) return record;
  return {
    context: record.context.filter(({ epoch }) => epoch === VALUE_COLUMN),
    siblings: record.siblings.filter(({ dot }) => dot.epoch === VALUE_COLUMN),
  };
}
