/**
 * Knows which of this node's rows hold an intent or a decision (rule 12 of docs/internals/transactions.md).
 *
 * Every row reaches the table through one write path, whether it comes from a vote, anti-entropy, a rebalance, a
 * rebuild or a restored backup, so one observer sees them all. What was there before it began to observe a namespace is
 * found by one walk of that namespace. A node without such a namespace neither observes nor walks.
 *
 * When too many rows are pending, further ones are not remembered. Another walk finds them once there is space.
 */
import type { Key } from "../../core/base/key.ts";
import { isPending } from "../../core/intents/pending-rows.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { WalkCursor } from "../../storage/contract/row-walk.ts";
import type { Needs } from "../replica/context.ts";
import { keyOf } from "../replica/rows.ts";

type Deps = Needs<"env" | "membership" | "store">;

/** The rows that a node remembers. A walk pauses at this number, and may exceed it by one slice. */
const PENDING_ROWS_MAX = 16_384;

/** An attempt's intent or decision, and the monotonic time at which the sweeper first saw it in the row. */
export interface Sighting {
  readonly id: string;
  readonly sinceMs: number;
  /** The intent's highest progress, and when that was first seen. A decision has 0. */
  readonly progress: number;
  readonly progressMs: number;
}

export interface PendingRow {
  readonly key: Key;
  intent: Sighting | null;
  /** The row's oldest. */
  decision: Sighting | null;
}

export class PendingRows {
  readonly cursor: WalkCursor;
  readonly #r: Deps;
  readonly #rowsMax: number;
  /** By the key's id, in the order in which they are next examined. */
  readonly #rows = new Map<string, PendingRow>();
  /** The namespaces with transactions, and the layout that they are from. */
  #namespaces: ReadonlySet<number> = new Set();
  #layout: ActiveLayout | undefined;
  /** The namespaces that may have a pending row which is not remembered, and that the current walk may not find. */
  readonly #toWalk = new Set<number>();
  /** Those of the current walk, ascending. */
  #walking: readonly number[] = [];
  #isObserving = false;

  constructor(r: Deps, rowsMax = PENDING_ROWS_MAX) {
    this.#r = r;
    this.#rowsMax = rowsMax;
    this.cursor = new WalkCursor(r.store.walk, "intent-walk", {
      work: () => {
        // The other visitors ask too, before they read. So after a start all share one pass over the table.
        this.#beginWalkIfDue();
        return this.cursor.isDone || this.#isFull ? null : "reaper";
      },
      namespaces: () => this.#walking,
      visit: ({ namespace, keyBytes }, head) => {
        // An unreadable row is observed when it is replaced.
        if (head === null || !isPending(head) || !this.#namespaces.has(namespace)) return;
        const key = keyOf(r, namespace, keyBytes);
        if (key !== null) this.#remember(key);
      },
    });
    this.cursor.finish();
  }

  get size(): number {
    return this.#rows.size;
  }

  all(): Iterable<PendingRow> {
    return this.#rows.values();
  }

  /** Up to `limit` rows: those that were not returned for the longest time. */
  next(limit: number): PendingRow[] {
    const rows: PendingRow[] = [];
    for (const row of this.#rows.values()) {
      if (rows.length === limit) break;
      rows.push(row);
    }
    for (const row of rows) {
      this.#rows.delete(row.key.id);
      this.#rows.set(row.key.id, row);
    }
    return rows;
  }

  /** False once the row has been seen without an intent or a decision, even if it has gained another since. */
  has(row: PendingRow): boolean {
    return this.#rows.get(row.key.id) === row;
  }

  /** REQUIRES: the stored row is not pending, or is unreadable. */
  forget(key: Key): void {
    this.#rows.delete(key.id);
  }

  get #isFull(): boolean {
    return this.#rows.size >= this.#rowsMax;
  }

  #beginWalkIfDue(): void {
    this.#followLayout();
    // Waiting for half of the space keeps a node that is at its limit from walking for each row.
    if (this.#toWalk.size === 0 || !this.cursor.isDone || this.size > this.#rowsMax / 2) return;
    this.#walking = [...this.#toWalk].sort((a, b) => a - b);
    this.#toWalk.clear();
    this.cursor.restart();
  }

  #followLayout(): void {
    const layout = this.#r.membership.layout();
    if (layout === undefined || layout === this.#layout) return;
    this.#layout = layout;
    const entries = layout.document.namespaces.filter(({ transactions }) => transactions === true);
    for (const { id } of entries) if (!this.#namespaces.has(id)) this.#toWalk.add(id);
    this.#namespaces = new Set(entries.map(({ id }) => id));
    if (entries.length === 0 || this.#isObserving) return;
    this.#isObserving = true;
    this.#r.store.observeRows({
      changed: (key, _before, after, record) => {
        if (after === null) this.forget(key);
        else this.#wrote(key, record);
      },
      lost: (key) => this.#wrote(key, undefined),
    });
  }

  /** A rollback, or a write over a damaged row, does not tell the record. The row may then be pending. */
  #wrote(key: Key, record: CausalRecord | undefined): void {
    if (!this.#namespaces.has(key.namespace)) return;
    if (record !== undefined && !isPending(record)) this.forget(key);
    else if (!this.#isFull) this.#remember(key);
    else if (!this.#rows.has(key.id)) this.#toWalk.add(key.namespace);
  }

  #remember(key: Key): void {
    if (!this.#rows.has(key.id)) this.#rows.set(key.id, { key, intent: null, decision: null });
  }
}
