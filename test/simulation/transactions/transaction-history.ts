/** What the clients of transactions asked and were told, and what lists, backups and disks have shown of them. */
import type { KeyResult } from "../../support/linearizability.ts";
import type { Outcome, PartRequest } from "../../support/serializability.ts";
import type { KeyState } from "../key-state.ts";
import type { AtomicOp } from "../kinds/kind-history.ts";

export interface TransactionPart {
  readonly key: KeyState;
  readonly request: PartRequest;
  readonly ttlMs: number;
  /** Its condition, as the headers of a single request. */
  readonly headers?: Readonly<Record<string, string>>;
}

export interface TransactionResult extends KeyResult {
  /** Of a refusal: the part that failed. */
  readonly index?: number;
  /** Of a read of several keys. */
  readonly reads?: readonly KeyResult[];
  /** Of a read that ignores touches: `reads` as they arrived. */
  readonly readsWithRevisions?: readonly KeyResult[];
}

/** A transaction, or a read of several keys. Its `request` is that of the primary, which keeps its receipt. */
export interface TransactionOp extends AtomicOp {
  readonly primary: KeyState;
  readonly parts: readonly TransactionPart[];
  /** A read whose values are of one instant, but not their revisions. Its result has none. */
  readonly ignoresTouches?: boolean;
  result: TransactionResult | null;
}

/** A value in a list, in a backup or on a disk. */
export interface Sighting {
  readonly key: KeyState;
  /** The transaction that put it, which its metadata names. Null for the value of a single-key put. */
  readonly writer: number | null;
  /** A list does not show it. */
  readonly revision: number | null;
}

/** A whole list or backup. Times are true wall times. */
export interface View {
  readonly checker: "lists" | "backups";
  readonly name: string;
  readonly began: number;
  readonly ended: number;
  readonly values: readonly Sighting[];
}

export function isWrite({ request }: TransactionPart): boolean {
  return request.op !== "get" && request.op !== "check";
}

/** Duplicated on purpose: the checkers must not share the rule that they check. A read stands under its first key. */
export function primaryOf(parts: readonly TransactionPart[]): TransactionPart {
  const add = parts.find(({ request }) => request.op === "add");
  return add ?? parts.find(isWrite) ?? (parts[0] as TransactionPart);
}

/** `metadata` is JSON text. */
export function writerOf(metadata: string): number | null {
  return metadata === "" ? null : Number(metadata);
}

export function outcomeOf({ result }: TransactionOp): Outcome | null {
  if (result === null) return null;
  const { index, reads, ...rest } = result;
  if (reads !== undefined) return { status: "results", results: reads };
  if (index !== undefined) return { status: "refused", index, result: rest };
  return { ...rest, status: "committed" };
}

/**
 * The outcome of a read that ignores touches, with the revision of each key that nobody may have touched meanwhile.
 * Revisions keep the search for an order from passing a read by. Undefined for any other operation.
 */
export function withUntouchedRevisions(
  { parts, began, ended, result }: TransactionOp,
  singles: ReadonlyMap<KeyState, readonly AtomicOp[]>,
): Outcome | undefined {
  const isTouch = (op: AtomicOp): boolean =>
    op.request.op === "touch" && op.began <= ended && (op.result === null || op.ended >= began);
  const results = result?.readsWithRevisions?.map((read, at) => {
    const mayBeTouched = singles.get((parts[at] as TransactionPart).key)?.some(isTouch) === true;
    return mayBeTouched ? (result.reads?.[at] as KeyResult) : read;
  });
  return results && { status: "results", results };
}
