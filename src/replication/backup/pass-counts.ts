/**
 * Damage can hide rows from a scan in key order without an error. So a node counts the rows of each backup's pass, and
 * compares the sum with its stored row count. Damage stays until it is repaired, so a range may be counted when it is
 * read or later, but never earlier.
 */
import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { BACKUP_PAGE_ROWS } from "../../core/base/limits.ts";
import { DiskFullError, type PositionCursor } from "../../env/disk.ts";
import { BACKUP_PASSES_META } from "../../storage/contract/meta-names.ts";
import type { RecordStore } from "../../storage/contract/record-store.ts";
import { BEFORE_ALL, compareKeys, type KeyName } from "./backup-messages.ts";
import type { RowScan } from "./read-window.ts";

/** Beyond this, the pass that was idle longest is dropped. */
const PASSES_MAX = 8;
const UNDO_MAX = 4 * BACKUP_PAGE_ROWS;
const AFTER_ALL: PositionCursor = { ...BEFORE_ALL, namespace: Number.MAX_SAFE_INTEGER };

export class PassCount {
  /** The table has `rows` rows up to and including this key. Writes keep that true. */
  through = BEFORE_ALL;
  rows = 0;
  hasFailed = false;
  /** The first row of the last response. */
  first: KeyName | undefined;
  /** What was counted above `#settled`. A page is cut or repeated, and its rows are then read again. */
  #undo: (readonly [KeyName, number])[] = [];
  #settled = BEFORE_ALL;

  /** A page begins after this key. */
  begin(after: PositionCursor): void {
    this.#rewind(after);
    [this.#settled, this.#undo] = [this.through, []];
  }

  /** False if the scan began beyond the counted rows, and so adds none. */
  add(after: PositionCursor, { rows, next }: RowScan, storedRows: number): boolean {
    this.hasFailed ||= rows.some((row) => row.state !== "record" || compareKeys(row, after) <= 0);
    this.#rewind(after);
    if (compareKeys(after, this.through) > 0) return false;
    for (const row of rows) this.#undo.push([row, 1]);
    this.rows += rows.length;
    this.through = next ?? AFTER_ALL;
    this.hasFailed ||= next === null && this.rows !== storedRows;
    return true;
  }

  /** A row was added or removed. */
  changed(key: KeyName, change: 1 | -1): void {
    if (compareKeys(key, this.through) > 0) return;
    this.rows += change;
    if (compareKeys(key, this.#settled) > 0) this.#undo.push([key, change]);
    if (this.#undo.length > UNDO_MAX) this.begin(this.through);
  }

  #rewind(to: PositionCursor): void {
    if (compareKeys(to, this.#settled) < 0)
      [this.through, this.rows, this.#settled, this.#undo] = [BEFORE_ALL, 0, BEFORE_ALL, []];
    if (compareKeys(to, this.through) >= 0) return;
    for (const [key, change] of this.#undo) if (compareKeys(key, to) > 0) this.rows -= change;
    this.#undo = this.#undo.filter(([key]) => compareKeys(key, to) <= 0);
    this.through = to;
  }
}

/** The passes that began since the last repair. Their names are stored, so that a restarted node can count anew. */
export class PassCounts {
  readonly #store: RecordStore;
  /** By pass and database id, the most recently used last. */
  readonly #counts = new Map<string, PassCount>();

  constructor(store: RecordStore) {
    this.#store = store;
    const stored = store.meta.get(BACKUP_PASSES_META);
    for (const name of stored ? (JSON.parse(utf8Decode(stored)) as string[]) : [])
      this.#counts.set(name, new PassCount());
    store.observeRows({
      changed: ({ namespace, bytes: keyBytes }, before, after) => {
        if ((before === null) === (after === null)) return;
        for (const count of this.#counts.values())
          count.changed({ namespace, keyBytes }, after ? 1 : -1);
      },
      lost: () => {
        for (const count of this.#counts.values()) count.hasFailed = true;
      },
    });
  }

  /** Undefined if this database did not see the pass begin. */
  get(pass: number, after: KeyName): PassCount | undefined {
    const name = `${pass}/${this.#store.databaseId}`;
    const known = this.#counts.get(name);
    if (known === undefined && compareKeys(after, BEFORE_ALL) > 0) return undefined;
    this.#counts.delete(name);
    this.#counts.set(name, known ?? new PassCount());
    if (known !== undefined) return known;
    // Finished passes release the rows of their last page.
    for (const count of this.#counts.values())
      if (count.through === AFTER_ALL) count.begin(AFTER_ALL);
    this.#save();
    return this.#counts.get(name);
  }

  #save(): void {
    const names = [...this.#counts.keys()];
    if (names.length > PASSES_MAX) this.#counts.delete(names.shift() as string);
    try {
      this.#store.setMetaSoon(BACKUP_PASSES_META, utf8Encode(JSON.stringify(names)));
    } catch (error) {
      // A full disk must not stop a backup.
      if (!(error instanceof DiskFullError)) throw error;
    }
  }
}
