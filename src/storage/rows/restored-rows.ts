import type { Key } from "../../core/base/key.ts";
import { RESTORED_BYTES_AT_ONCE } from "../../core/base/limits.ts";
import { mergeRecords } from "../../core/records/record.ts";
import type { Disk, SideRow } from "../../env/disk.ts";
import type { Logger } from "../../env/logger.ts";
import { RESTORED_META } from "../contract/meta-names.ts";
import type { SideRowFound } from "../contract/record-store.ts";
import { QUARANTINE_SIDE_TABLE, RESTORED_SIDE_TABLE } from "../contract/side-tables.ts";
import type { BrokenPages } from "../repair/broken-pages.ts";
import type { CommitBatch } from "./commit-batch.ts";
import type { SideRows } from "./side-rows.ts";

const NO_NOTE = new Uint8Array(0);

/** Moves the rows of a restored backup to their side table, in batches so that requests are served meanwhile. */
export class RestoredRows {
  readonly #disk: Disk;
  readonly #logger: Logger;
  readonly #sideRows: SideRows;
  readonly #batch: CommitBatch;
  readonly #pages: BrokenPages;
  /** The value of RESTORED_META at open. */
  readonly #mark: number | undefined;
  #isRestoring: boolean;
  #isBroken = false;

  constructor(
    parts: { readonly disk: Disk; readonly logger: Logger },
    sideRows: SideRows,
    batch: CommitBatch,
    pages: BrokenPages,
  ) {
    this.#disk = parts.disk;
    this.#logger = parts.logger;
    this.#sideRows = sideRows;
    this.#batch = batch;
    this.#pages = pages;
    this.#mark = parts.disk.getMeta(RESTORED_META)?.[0];
    this.#isRestoring = this.#mark !== undefined;
  }

  get isRestoring(): boolean {
    return this.#isRestoring;
  }

  drain(limit: number): void {
    if (!this.#isRestoring) return;
    // One row at a time, because together they may not fit in memory.
    for (let taken = 0, bytes = 0; taken < limit && bytes < RESTORED_BYTES_AT_ONCE; taken++) {
      // Damage in the only copy recurs, and fails the open transaction. Once it is known, commit before reading.
      if (this.#isBroken && !this.#batch.end()) return;
      const [row] = this.#next();
      if (row === undefined) {
        // A rollback may still bring back the rows taken in this call.
        if (taken === 0 && this.#batch.mayCommitAlone) this.#finish();
        return;
      }
      bytes += row.body.length;
      const found = this.#sideRows.found(row, null);
      // Delete first: the write to the side table may end the transaction, and both must be in the same one.
      this.#batch.begin();
      try {
        this.#disk.deleteRestored(row);
      } catch (error) {
        throw this.#batch.failed(error);
      }
      if (found.state === "record") this.#merge(found);
      else this.#logger.error("restored-row-unreadable", { shelf: row.sideTable });
    }
  }

  #next(): SideRow[] {
    try {
      return this.#pages.guard(() => this.#disk.restored(1));
    } catch (error) {
      this.#isBroken = true;
      throw error;
    }
  }

  /** Ends the restore, unless the open batch fails to commit and brings rows back. */
  #finish(): void {
    let areAllTaken = false;
    this.#batch.commitAlone(() => {
      areAllTaken = this.#disk.restored(1).length === 0;
      // If the mark was set again meanwhile, keep it: the next open must treat all rows as restored.
      const isMarkedAnew = this.#disk.getMeta(RESTORED_META)?.[0] !== this.#mark;
      if (areAllTaken && !isMarkedAnew) this.#disk.deleteMeta(RESTORED_META);
    });
    this.#isRestoring = !areAllTaken;
  }

  /** Merges a key's own row and its hints into one restored row: all that the backup knew about the key. */
  #merge({ sideTable, key, record }: SideRowFound & { readonly state: "record" }): void {
    const target =
      sideTable === QUARANTINE_SIDE_TABLE ? QUARANTINE_SIDE_TABLE : RESTORED_SIDE_TABLE;
    const before = this.#inSideTable(target, key);
    const merged = before === null ? record : mergeRecords(before, record);
    // No dot is ever minted under the backup's actor again.
    if (merged !== before) this.#sideRows.set(target, key, merged, null, NO_NOTE);
  }

  #inSideTable(sideTable: string, key: Key) {
    for (const found of this.#sideRows.ofKey(key)) {
      if (found.sideTable === sideTable && found.state === "record") return found.record;
    }
    return null;
  }
}
