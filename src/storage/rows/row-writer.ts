import { awaitsBallot, ballotOf, promiseOf, valueSiblingOf } from "../../core/atomic/columns.ts";
import { type Key, positionOf } from "../../core/base/key.ts";
import { hasIntent, hasMarks, isPending } from "../../core/intents/pending-rows.ts";
import { dataOf, isAtomicRecord } from "../../core/records/atomic-columns.ts";
import { hasTombstone } from "../../core/records/record.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { DamagedRowError, type Disk, type Minted } from "../../env/disk.ts";
import type { RowChecksum } from "../tables/checksum.ts";
import type { CommitBatch } from "./commit-batch.ts";
import type { FoundRecord, Replaced } from "./row-reader.ts";

export interface RowParts {
  readonly record: CausalRecord;
  readonly minted: Minted | null;
  readonly head: Uint8Array;
  readonly body: Uint8Array;
  /** As in DiskRow. */
  readonly valueBytes: number | undefined;
  /** See RecordStore.write. */
  readonly needsReserve: boolean;
}

/** Called for each row that is written or deleted, inside the transaction. Null means no row. */
export type RowChanged = (key: Key, before: Replaced, after: CausalRecord | null) => void;

/** Writes rows to the commit batch. On a full disk, a row that records a delete gets its own transaction. */
export class RowWriter {
  readonly #disk: Disk;
  readonly #batch: CommitBatch;
  readonly #checksum: RowChecksum;
  readonly #changed: RowChanged;
  readonly #remember: (id: string, found: FoundRecord) => void;

  /** @param remember keeps a record for a rollback. */
  constructor(
    disk: Disk,
    batch: CommitBatch,
    checksum: RowChecksum,
    changed: RowChanged,
    remember: (id: string, found: FoundRecord) => void,
  ) {
    this.#disk = disk;
    this.#batch = batch;
    this.#checksum = checksum;
    this.#changed = changed;
    this.#remember = remember;
  }

  /**
   * `isCommitted` means that the row was committed alone. `checkRow` is called if the write fails on a damaged row, of
   * which the cache may hold a good copy. @throws DiskFullError
   */
  write(
    key: Key,
    row: RowParts,
    old: Replaced,
    checkRow: () => void,
  ): { readonly sequence: number; readonly isCommitted: boolean } {
    if (this.#batch.deletesAlone && mayUseReserve(row, old)) {
      const put = (next: number): void => this.#put(key, next, row, old);
      return { sequence: this.#batch.writeAlone(key.id, put), isCommitted: true };
    }
    this.#batch.begin();
    const sequence = this.#batch.nextSequence(key.id);
    try {
      this.#put(key, sequence, row, old);
    } catch (error) {
      const refused = this.#batch.failed(error);
      if (refused instanceof DamagedRowError) checkRow();
      throw refused;
    }
    return { sequence, isCommitted: false };
  }

  #put(key: Key, sequence: number, parts: RowParts, old: Replaced): void {
    const { record, minted, head, body, valueBytes } = parts;
    const { namespace, bytes } = key;
    const position = positionOf(key.hash);
    const headSum = this.#checksum.sum({ namespace, key: bytes, position, sequence, minted, head });
    if (old !== null && old !== "unknown" && "record" in old) this.#remember(key.id, old);
    // A damaged row may have a wrong position, which an overwrite would not correct.
    if (old === "unknown") this.#disk.delete(namespace, bytes);
    const replaced = old === null || old === "unknown" ? null : old.encodedBytes;
    const row = {
      namespace,
      key: bytes,
      position,
      sequence,
      minted,
      head,
      headSum,
      body,
      valueBytes,
    };
    this.#disk.put(row, replaced);
    this.#changed(key, old, record);
  }
}

/**
 * A delete frees space. That of an atomic key begins with a promise, which is no delete in any other row.
 *
 * A locked key cannot be deleted, so a transaction that holds locks must be able to end on a full disk, and no other
 * may take one there. The rules here admit what the row itself shows to be such a step. Only the proposer can tell the
 * rest, and says so with `needsReserve` (replication/atomic/reserve.ts).
 */
export function mayUseReserve(
  { record, needsReserve }: Pick<RowParts, "record" | "needsReserve">,
  old: Replaced,
): boolean {
  if (!isAtomicRecord(record)) return hasTombstone(record);
  if (needsReserve) return true;
  const before = headOf(old);
  // A promise alone. The first one makes a row, so refused puts of new keys would use up the reserve.
  const isSameState = before !== null && ballotOf(record) === ballotOf(before);
  if (isSameState && promiseOf(record) > promiseOf(before)) return true;
  // A lock. On an absent key its value column is a tombstone, although the row grows by a value.
  if (hasIntent(record)) return false;
  // The last finish or forget. The value that a finish stores was in the row already.
  if (isPending(before) && !isPending(record)) return true;
  if (hasTombstone(dataOf(record)) || awaitsBallot(record)) return true;
  // An abort, which leaves a mark beside the primary's value.
  return hasMarks(record) && valueSiblingOf(record)?.stamp === valueSiblingOf(before)?.stamp;
}

function headOf(old: Replaced): CausalRecord | null {
  if (old === null || old === "unknown") return null;
  return "record" in old ? old.record : decodeHead(old.head);
}
