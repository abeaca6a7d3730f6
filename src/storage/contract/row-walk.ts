/**
 * The walk over all rows in key order, which is their order on disk
 * (docs/internals/scheduler.md#one-walk-over-the-rows).
 */
import { compareBytes, keyAfter } from "../../core/base/bytes.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { Logger } from "../../env/logger.ts";
import type { Scheduler, Work } from "../../env/scheduler.ts";
import { isDamage } from "../../env/sqlite.ts";
import type { Worker } from "../../env/worker.ts";
import type { PlacedRow, RecordStore, RowName, ScanRequest } from "./record-store.ts";

/** How often a visitor is asked for work. An unreadable page may become readable, or its rows may be replaced. */
const POLL_MS = { waiting: 200, done: 1_000, damaged: 60_000 };
const FETCHED_ROWS = 1_024;
const FIRST: RowName = { namespace: 0, bytes: new Uint8Array(0) };
const END: RowName = { ...FIRST, namespace: Number.POSITIVE_INFINITY };

interface Visitor {
  /** What its next slice counts as. Null while it wants no rows: the others then go on without it. */
  work(): Work | null;
  /** Must change no row. The row may be uncommitted. `head` is null if it is unreadable. */
  visit(row: PlacedRow, head: CausalRecord | null): void;
  ended?(): void;
  /** The namespaces of the layout, ascending, if it needs no others. */
  namespaces?(): readonly number[] | undefined;
  /** Replaces `scan` as its slice, if it has other work too. */
  slice?(limit: number): void;
}

/** What the visitors of one store share. */
export interface RowWalk {
  readonly store: Pick<
    RecordStore,
    "scanHeads" | "namespaceAfter" | "readAhead" | "lastSequence" | "usage"
  >;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly cursors: WalkCursor[];
  /** Some visitors need a layout. The others wait for it too, so that a start reads the table once. */
  hasLayout(): boolean;
}

export type WalkedStore = RecordStore & { readonly walk: RowWalk };

/** One visitor's place in the walk. The rows that it reads also go to every visitor at the same place. */
export class WalkCursor implements Worker {
  readonly name: string;
  readonly #walk: RowWalk;
  readonly #visitor: Visitor;
  /** All rows before it are visited. Cursors that move together share the object. */
  #at = FIRST;
  /** How many rows from that place on were read ahead, and the fetch while it runs. */
  #fetchedRows = 0;
  #fetching: Promise<void> | null = null;
  #hasFailed = false;
  /** The table when this walk read its first rows. */
  #began: { readonly sequence: number; readonly rows: number } | null = null;
  wake: () => void = () => undefined;

  constructor(walk: RowWalk, name: string, visitor: Visitor) {
    this.name = name;
    this.#walk = walk;
    this.#visitor = visitor;
    walk.cursors.push(this);
  }

  get isDone(): boolean {
    return this.#at === END;
  }

  /** The visitor must follow changes to such a key by itself, whether or not it has a row. */
  hasPassed({ namespace, bytes }: RowName): boolean {
    if (namespace !== this.#at.namespace) return namespace < this.#at.namespace;
    return compareBytes(bytes, this.#at.bytes) < 0;
  }

  restart(): void {
    this.#at = FIRST;
    this.#began = null;
  }

  finish(): void {
    this.#at = END;
  }

  wakeBy(wake: () => void): void {
    this.wake = wake;
  }

  async step(): Promise<number> {
    const work = this.#walk.hasLayout() ? this.#visitor.work() : null;
    if (work === null) return this.isDone ? POLL_MS.done : POLL_MS.waiting;
    const { scheduler, logger, cursors } = this.#walk;
    if (this.#readsAhead && this.#fetchedRows <= 0) await (this.#fetching ?? this.#fetch());
    try {
      await scheduler.run(work, (rows) => this.#slice(rows), this.name);
      return 0;
    } catch (error) {
      if (!isDamage(error)) throw error;
      if (!cursors.some((cursor) => cursor.#hasFailed))
        logger.error("tree-scan-failed", { reason: error.message });
      const pauseMs = this.#hasFailed ? POLL_MS.damaged : POLL_MS.waiting;
      this.#hasFailed = true;
      // From here it goes alone: the damage may be in a namespace that only the others need.
      if (!this.isDone) this.#at = { ...this.#at };
      return pauseMs;
    }
  }

  get #readsAhead(): boolean {
    return !this.isDone && this.#walk.store.readAhead.isActive;
  }

  /** One fetch serves all cursors at this place. */
  #fetch(): Promise<void> {
    const { cursors, store } = this.#walk;
    const group = cursors.filter((cursor) => cursor.#at === this.#at);
    const filling = store.readAhead.window().fill(this.#request(FETCHED_ROWS), FETCHED_ROWS);
    const fetching = filling.then(() => {
      for (const cursor of group) {
        cursor.#fetching = null;
        cursor.#fetchedRows = FETCHED_ROWS;
      }
    });
    for (const cursor of group) cursor.#fetching = fetching;
    return fetching;
  }

  #slice(rows: number): void {
    // Another cursor may have used up the fetched rows while this slice waited.
    const limit = this.#readsAhead ? Math.min(rows, this.#fetchedRows) : rows;
    if (limit <= 0) return;
    if (this.#visitor.slice) this.#visitor.slice(limit);
    else this.scan(limit);
  }

  /** Visits up to `limit` rows. @throws SqliteError when pages cannot be read. No cursor passes them. */
  scan(limit: number): void {
    const willing = this.#walk.cursors.filter((cursor) => cursor.#visitor.work() !== null);
    const group = willing.filter((cursor) => cursor.#at === this.#at);
    if (!group.includes(this)) return;
    let rows: readonly PlacedRow[] = [];
    for (let seeks = 0; seeks <= limit && rows.length === 0 && !this.isDone; seeks++) {
      const { namespace } = this.#at;
      const isNeeded = group.some(
        (one) => one.#visitor.namespaces?.()?.includes(namespace) ?? true,
      );
      if (isNeeded) rows = this.#walk.store.scanHeads(this.#request(limit)).rows;
      const heads = rows.map(headOf);
      const last = rows[limit - 1];
      if (last) for (const cursor of group) cursor.#keepUpWithAppends(rows);
      const next = last ? { namespace, bytes: keyAfter(last.keyBytes) } : this.#seek(group);
      const fetchedRows = last ? this.#fetchedRows - limit : 0;
      for (const cursor of group) {
        cursor.#at = next;
        cursor.#fetchedRows = fetchedRows;
      }
      for (const cursor of group) {
        for (const [i, row] of rows.entries()) cursor.#visitor.visit(row, heads[i] ?? null);
        if (next === END) cursor.#visitor.ended?.();
      }
    }
  }

  /** Ascending keys land ahead of the cursor. On a saturated node, the usual share may not be enough to pass them. */
  #keepUpWithAppends(slice: readonly PlacedRow[]): void {
    const { store, scheduler } = this.#walk;
    this.#began ??= { sequence: store.lastSequence(), rows: store.usage().rows };
    const { sequence, rows } = this.#began;
    if (store.usage().rows > rows && slice.every((row) => row.sequence > sequence))
      scheduler.noteBehind();
  }

  #request(limit: number): ScanRequest {
    const { namespace, bytes: start } = this.#at;
    return { namespace, start, end: null, reverse: false, limit };
  }

  /** The next namespace. A damaged id can make the table's answer too high, so none of the layout is passed over. */
  #seek(group: readonly WalkCursor[]): RowName {
    const after = this.#at.namespace;
    const { cursors, store } = this.#walk;
    const ids = cursors.map((cursor) => cursor.#visitor.namespaces?.()?.find((id) => id > after));
    const needsAll = group.some((cursor) => cursor.#visitor.namespaces === undefined);
    const stored = needsAll ? store.namespaceAfter(after) : null;
    const namespace = Math.min(...[stored, ...ids].map((id) => id ?? END.namespace));
    return namespace === END.namespace ? END : { ...FIRST, namespace };
  }
}

function headOf(row: PlacedRow): CausalRecord | null {
  try {
    return row.state === "record" ? decodeHead(row.head) : null;
  } catch {
    // A read of the row reports it.
    return null;
  }
}
