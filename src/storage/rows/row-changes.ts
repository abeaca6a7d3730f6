import type { Key } from "../../core/base/key.ts";
import { encodeHead } from "../../core/records/record-codec.ts";
import type { RowObserver, WriteListener } from "../contract/record-store.ts";
import type { RowDigest, RowDigester } from "../contract/row-digest.ts";
import type { FoundRecord, Replaced, ReplacedRow } from "./row-reader.ts";
import type { RowParts } from "./row-writer.ts";

interface Change {
  readonly key: Key;
  readonly before: RowDigest | null | "unknown";
  readonly after: RowDigest | null;
}

/** Notifies observers of each row change. On a rollback, it reports the batch's changes again in reverse. */
export class RowChanges {
  listener: WriteListener | null = null;
  readonly #digester: RowDigester;
  readonly #observers: RowObserver[] = [];
  readonly #open: Change[] = [];

  constructor(digester: RowDigester) {
    this.#digester = digester;
  }

  observe(observer: RowObserver): void {
    this.#observers.push(observer);
  }

  /** Returns the new row's digest, or null if there are no observers. `isCommitted`: the row was committed alone. */
  wrote(key: Key, old: Replaced, row: RowParts, isCommitted: boolean): RowDigest | null {
    if (this.#observers.length === 0) return null;
    const after = this.#digester.digest(key.namespace, key.bytes, row.head);
    const before = this.#before(key, old);
    if (!isCommitted) this.#open.push({ key, before, after });
    this.#notify(key, before, after, row);
    return after;
  }

  /** REQUIRES: the removal is durable. */
  removed(key: Key, old: Replaced): void {
    if (this.#observers.length > 0) this.#notify(key, this.#before(key, old), null);
  }

  /** Computed on first use. */
  digestOf(key: Key, row: FoundRecord | ReplacedRow): RowDigest {
    const digest = (head: Uint8Array): RowDigest =>
      this.#digester.digest(key.namespace, key.bytes, head);
    if ("head" in row) return digest(row.head);
    row.digest ??= digest(encodeHead(row.record));
    return row.digest;
  }

  committed(): void {
    this.#open.length = 0;
  }

  rolledBack(): void {
    for (let i = this.#open.length - 1; i >= 0; i--) {
      const { key, before, after } = this.#open[i] as Change;
      // The row is back to its unreadable content.
      if (before === "unknown") this.#notify(key, before, null);
      else this.#notify(key, after, before);
    }
    this.#open.length = 0;
  }

  #before(key: Key, old: Replaced): Change["before"] {
    return old === null || old === "unknown" ? old : this.digestOf(key, old);
  }

  #notify(key: Key, before: Change["before"], after: RowDigest | null, row?: RowParts): void {
    for (const observer of this.#observers) {
      if (before === "unknown") observer.lost(key);
      else observer.changed(key, before, after, row?.record);
    }
  }
}
