/** Keeps a store's value files consistent with the rows that reference them. */
import { type Key, positionOf } from "../core/base/key.ts";
import { largeNamesIn } from "../core/records/large-value.ts";
import { type Disk, DiskFullError } from "../env/disk.ts";
import { SqliteError } from "../env/sqlite.ts";
import { UNSWEPT_META, VALUES_MOVED_META } from "./contract/meta-names.ts";
import type { PositionScanRequest, SideRowFound, StoredRecord } from "./contract/record-store.ts";
import type { CommitBatch } from "./rows/commit-batch.ts";
import type { Replaced } from "./rows/row-reader.ts";
import type { StoreOptions } from "./store-options.ts";
import { StoredValues } from "./values/stored-values.ts";
import { ValueSweeper } from "./values/value-sweeper.ts";

/** Keys rarely share a position. */
const ROWS_AT_ONE_POSITION = 16;

interface KeeperParts {
  readonly batch: CommitBatch;
  isRestoring(): boolean;
  /** The key's own row. */
  read(key: Key): StoredRecord;
  /** @throws SqliteError when the range is damaged. */
  scanPositions(request: PositionScanRequest): unknown;
  sideRowsOf(key: Key): readonly SideRowFound[];
  /** Evicts the cached records that reference the file. */
  forget(name: string): void;
}

export class ValueKeeper {
  readonly values: StoredValues;
  readonly sweeper: ValueSweeper;
  readonly #disk: Disk;
  readonly #batch: CommitBatch;

  constructor(options: StoreOptions, parts: KeeperParts) {
    const { disk } = options;
    const { batch } = parts;
    this.#disk = disk;
    this.#batch = batch;
    this.values = new StoredValues({
      ...options,
      onReleased: (name, key) => this.sweeper.suspect(name, key),
      onDamaged: (name) => parts.forget(name),
    });
    const rows = {
      isRestoring: () => parts.isRestoring(),
      named: (key: Key) => {
        const own = parts.read(key);
        if (own.state === "absent" && mayBeHidden(parts, key)) return null;
        return namesInAll([own, ...parts.sideRowsOf(key)]);
      },
      whenDurable: async () => {
        await Promise.all([batch.whenDurable(batch.last), batch.whenAloneDurable()]);
      },
      syncIfLazy: () => {
        if (disk.isLazy === true) batch.commitAlone(() => undefined);
      },
    };
    const isUnswept = disk.uncleanStop === true || disk.getMeta(UNSWEPT_META) !== undefined;
    this.sweeper = new ValueSweeper(options, rows, (name) => this.values.isHeld(name), isUnswept);
  }

  /** One of the node's own rows is replaced or deleted. */
  replaced(key: Key, before: Replaced): void {
    if (before === null) return;
    if (before === "unknown") this.sweeper.suspectAll();
    else this.#suspect(key, "record" in before ? largeNamesIn(before.record) : before.largeNames);
  }

  /** The same for a side row. */
  replacedSideRow(row: SideRowFound): void {
    if (row.state === "unknown") this.sweeper.suspectAll();
    else this.#suspect(row.key, largeNamesIn(row.record));
  }

  /** Records unfinished work for the next start. Call before the disk closes. `areMoved`: no large value is inline. */
  close(areMoved: boolean): void {
    const marks = new Map([
      [UNSWEPT_META, this.sweeper.isDue || this.values.areHeld],
      [VALUES_MOVED_META, areMoved],
    ]);
    const changed = [...marks].filter(
      ([name, isSet]) => isSet !== (this.#disk.getMeta(name) !== undefined),
    );
    if (changed.length === 0) return;
    try {
      this.#batch.commitAlone(() => {
        for (const [name, isSet] of changed) {
          if (isSet) this.#disk.setMeta(name, new Uint8Array([1]));
          else this.#disk.deleteMeta(name);
        }
      });
    } catch (error) {
      // A disk this full cannot take the clean-stop mark either, so the next start checks all files anyway.
      if (!(error instanceof DiskFullError)) throw error;
    }
  }

  #suspect(key: Key, names: readonly string[]): void {
    for (const name of names) this.sweeper.suspect(name, key);
  }
}

/** A corrupt key hides its row and maybe its neighbours. A scan by position checks the index against the table. */
function mayBeHidden({ scanPositions }: KeeperParts, { hash }: Key): boolean {
  const position = positionOf(hash);
  try {
    scanPositions({ from: position, to: position + 1, after: null, limit: ROWS_AT_ONE_POSITION });
    return false;
  } catch (error) {
    if (error instanceof SqliteError) return true;
    throw error;
  }
}

/** Null if any row is unreadable, since it could reference any file. */
function namesInAll(rows: readonly (StoredRecord | SideRowFound)[]): ReadonlySet<string> | null {
  const names = new Set<string>();
  for (const row of rows) {
    if (row.state === "unknown") return null;
    if (row.state === "record") for (const name of largeNamesIn(row.record)) names.add(name);
  }
  return names;
}
