import { keyAfter } from "../../core/base/bytes.ts";
import type { NamespaceId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { REAP_STEP_ROWS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import { isDamage } from "../../env/sqlite.ts";
import type { Worker } from "../../env/worker.ts";
import type { PlacedRow, RecordStore } from "../../storage/contract/record-store.ts";
import { keyOf } from "../replica/rows.ts";
import { REMOVED_BYTES_MAX, type Reaping, valueBytesOf } from "./reap-acts.ts";

/** How often to poll for a new layout. */
const REST_MS = 2_000;
const START = new Uint8Array(0);

/**
 * Removes the rows of a deleted namespace as soon as this node learns of the deletion. That needs no agreement, so it
 * does not wait for members that are down. A pass costs one seek for each namespace that has rows.
 */
export class GoneNamespaces implements Worker {
  readonly name = "gone-namespaces";
  readonly #reaping: Reaping;
  /** The layout of the current or the last pass. */
  #layout: ActiveLayout | undefined;
  /** The pass has dealt with all ids up to this one. Null between passes. */
  #passed: number | null = null;
  /** The deleted namespace that is being cleared, the key at which the next step resumes, and the rows read ahead. */
  #clearing: { readonly namespace: number; start: Uint8Array; fetched: number } | null = null;
  #wake: (() => void) | undefined;

  constructor(reaping: Reaping) {
    this.#reaping = reaping;
  }

  /** Asks for another pass, for rows that an outdated node has sent since, or that could not be read. */
  checkAgain(): void {
    this.#layout = undefined;
    this.#wake?.();
  }

  wakeBy(wake: () => void): void {
    this.#wake = wake;
  }

  async step(): Promise<number> {
    const { membership, scheduler, store } = this.#reaping.r;
    if (this.#passed === null && membership.layout() === this.#layout) return REST_MS;
    if (store.readAhead.isActive) await this.#readAhead();
    await scheduler.turn("reaper");
    return store.whenMayCommit(() =>
      scheduler.runNow("reaper", (rows) => this.#slice(rows), this.name),
    );
  }

  /** Fetches the rows of the next steps, and their entries in the position index. */
  async #readAhead(): Promise<void> {
    const { r } = this.#reaping;
    if (this.#clearing === null || this.#clearing.fetched > 0) return;
    this.#clearing.fetched = REAP_STEP_ROWS;
    const request = { ...this.#clearing, end: null, reverse: false, limit: REAP_STEP_ROWS };
    await r.store.readAhead.window().fill(request, request.limit);
    try {
      const { rows } = r.scheduler.timed("reaper", () => r.store.scanHeads(request));
      await r.store.readAhead.rows(rows, "remove", (row) => keyOf(r, row.namespace, row.keyBytes));
    } catch (error) {
      if (!isDamage(error)) throw error;
    }
  }

  #slice(rows: number): number {
    // Undefined while this node's layout is unconfirmed.
    const layout = this.#reaping.r.membership.layout();
    if (layout === undefined) return REST_MS;
    if (this.#passed === null && layout !== this.#layout) {
      this.#layout = layout;
      this.#passed = 0;
    }
    // Another layout may have brought the namespace back.
    if (this.#clearing && !isGone(layout, this.#clearing.namespace)) this.#clearing = null;
    for (let i = 0; i < rows && this.#passed !== null; i++) {
      if (this.#clear(Math.min(rows, REAP_STEP_ROWS))) break;
      this.#passed = this.#seek(layout, this.#passed);
    }
    return this.#passed === null ? REST_MS : 0;
  }

  /** Ids are sparse, so this asks the store for the next one that has rows. Null at the end. */
  #seek(layout: ActiveLayout, after: number): number | null {
    const { namespaces, nextNamespaceId } = layout.document;
    try {
      const namespace = this.#reaping.r.store.namespaceAfter(after);
      if (namespace === null || namespace >= nextNamespaceId) return null;
      if (isGone(layout, namespace)) this.#clearing = { namespace, start: START, fetched: 0 };
      return namespace;
    } catch (error) {
      if (!isDamage(error)) throw error;
      return namespaces.find(({ id }) => id > after)?.id ?? null;
    }
  }

  /** Removes some rows of the deleted namespace. False when there are no more. */
  #clear(rowsMax: number): boolean {
    const clearing = this.#clearing;
    if (clearing === null) return false;
    const { isActive } = this.#reaping.r.store.readAhead;
    const limit = isActive ? Math.min(rowsMax, clearing.fetched) : rowsMax;
    if (limit <= 0) return true;
    clearing.fetched -= limit;
    try {
      const request = { ...clearing, end: null, reverse: false, limit };
      const { rows } = this.#reaping.r.store.scanHeads(request);
      const last = rows.at(-1);
      if (last !== undefined) {
        // If some of these rows remain, the next step starts at the same key.
        if (removeGone(this.#reaping, rows)) clearing.start = keyAfter(last.keyBytes);
        return true;
      }
    } catch (error) {
      if (!isDamage(error)) throw error;
    }
    this.#clearing = null;
    return false;
  }
}

/** An id that the layout has not allocated yet belongs to a newer layout. */
function isGone(layout: ActiveLayout, id: number): boolean {
  return id < layout.document.nextNamespaceId && !layout.namespaceById(id as NamespaceId);
}

/**
 * Removes rows of a deleted namespace. They cannot be read any more, so no agreement is needed. Returns false if they
 * exceed one step's budget, or must wait for an fsync. @throws DiskFullError
 */
function removeGone({ r, quiet }: Reaping, rows: readonly PlacedRow[]): boolean {
  const gone: { readonly key: Key; readonly sequence: number }[] = [];
  let bytes = 0;
  for (const row of rows) {
    const key = keyOf(r, row.namespace, row.keyBytes);
    if (key === null) continue;
    if (row.state === "unknown") {
      if (!discardIfUnreadable(r.store, key)) return false;
      continue;
    }
    // Removing a row reads it in full.
    bytes += valueBytesOf(decodeHead(row.head));
    if (bytes > REMOVED_BYTES_MAX && gone.length > 0) break;
    gone.push({ key, sequence: row.sequence });
  }
  if (gone.length === 0) return true;
  if (!r.store.mayCommit) return false;
  const removed = quiet.reaping(gone, () => r.store.remove(gone));
  // The value of a row may be damaged although its head is not.
  for (const [i, { key }] of gone.entries()) {
    if (removed[i] !== true && !discardIfUnreadable(r.store, key)) return false;
  }
  return bytes <= REMOVED_BYTES_MAX;
}

/** False if the row must wait for an fsync. */
function discardIfUnreadable(store: RecordStore, key: Key): boolean {
  if (store.read(key).state !== "unknown") return true;
  if (!store.mayCommit) return false;
  store.discard(key);
  return true;
}
