import type { Key } from "../../core/base/key.ts";
import type { RowRange, RowUse } from "../../env/disk.ts";

/**
 * While the disk is slow, fetches the pages of rows in the background. Wait before an operation, never inside it, and
 * make the operation's checks after the wait. No result may depend on a fetch.
 */
export interface ReadAhead {
  /** If false, nothing here would wait. */
  readonly isActive: boolean;
  /** Whether `before` would wait for this key. */
  isCold(key: Key): boolean;
  isFetching(key: Key): boolean;
  /**
   * For requests. Calls `act` at once if no key is cold. Operations with one and the same key run in the order of these
   * calls. `skipsLate`: `act` leaves out the keys that are still being fetched, so other operations wait on.
   */
  before<Result>(
    keys: readonly Key[],
    use: RowUse,
    waitMaxMs: number,
    act: () => Result | Promise<Result>,
    skipsLate?: boolean,
  ): Result | Promise<Result>;
  /** For a request's scan. Like the methods below, it rejects only if the store was closed meanwhile. */
  range(range: RowRange, limit: number, waitMaxMs: number): Promise<void>;
  /** For background work, whose reads go after those of requests. */
  rows<Item>(items: readonly Item[], use: RowUse, keyOf: (item: Item) => Key | null): Promise<void>;
  /** For one background scan, which runs in slices. */
  window(): ScanWindow;
  /**
   * For a background scan in key order whose slices each look at `rows` rows, but may advance by fewer. Call the result
   * before each slice. `seen`: the last key looked at, which is `start` at first, and null after the last row.
   */
  overlapping(
    namespace: number,
    end: Uint8Array | null,
    rows: number,
  ): (start: Uint8Array, seen: Uint8Array | null) => Promise<void>;
}

/** Counts the fetched rows that lie ahead of a scan. */
export interface ScanWindow {
  /** Call before each slice, with the rest of the scan. If none are left, fetches `rows` or a usual number. */
  fill(range: RowRange, rows?: number): Promise<void>;
  /** How many rows the slice should read: at least 1, and at most `rows`. */
  take(rows: number): number;
}
