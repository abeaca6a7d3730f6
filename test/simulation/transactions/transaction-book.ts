/** The ground truth about transactions: their history, and what the disks have committed. */
import { valueSiblingOf } from "../../../src/core/atomic/columns.ts";
import type { CausalRecord } from "../../../src/core/records/version.ts";
import type { KeyState } from "../key-state.ts";
import type { AtomicOp } from "../kinds/kind-history.ts";
import { ChosenReceipts } from "./chosen-receipts.ts";
import {
  isWrite,
  type Sighting,
  type TransactionOp,
  type View,
  writerOf,
} from "./transaction-history.ts";

export class TransactionBook {
  readonly ops: TransactionOp[] = [];
  readonly views: View[] = [];
  readonly receipts = new ChosenReceipts();
  /** By key and writer: when a disk first committed the value. */
  readonly stored = new Map<string, Sighting & { readonly atMs: number }>();
  /** Transactions that were acknowledged before a majority had stored each of their writes. */
  readonly early: { readonly op: number; readonly atMs: number; readonly text: string }[] = [];
  /** By key and node: the highest revision that the node has ever committed. */
  readonly #revisions = new Map<KeyState, Map<number, number>>();

  committed(node: number, key: KeyState, record: CausalRecord, atMs: number): void {
    this.receipts.committed(node, key, record, atMs);
    const value = valueSiblingOf(record);
    if (value === undefined) return;
    const revisions = this.#revisions.get(key) ?? new Map<number, number>();
    this.#revisions.set(key, revisions.set(node, Math.max(revisions.get(node) ?? 0, value.stamp)));
    const writer = writerOf(value.metadata);
    const name = `${key.name} ${writer}`;
    if (writer === null || this.stored.has(name)) return;
    this.stored.set(name, { key, writer, revision: value.stamp, atMs });
  }

  /** How many nodes have committed the revision, or a later one. */
  holdersOf(key: KeyState, revision: number): number {
    return [...(this.#revisions.get(key)?.values() ?? [])].filter((one) => one >= revision).length;
  }

  /** The transactions that write the key, each as an operation on it alone. */
  writesOf(key: KeyState): AtomicOp[] {
    return this.ops.flatMap((op) => {
      const part = op.parts.find((one) => one.key === key && isWrite(one));
      if (part === undefined || part.request.op === "check") return [];
      return [{ ...op, request: part.request, ttlMs: part.ttlMs }];
    });
  }
}
