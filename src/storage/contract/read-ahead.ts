import type { Key } from "../../core/base/key.ts";
import type { RowRange, RowUse } from "../../env/disk.ts";

export interface FetchWait {
  /**
   * `clients`: this node coordinates the request. `replicas`: a peer does. Only that queue grows without slowing its
   * senders, because they reach their quorums with other nodes.
   */
  readonly queue: "clients" | "replicas";
  /** With 0 nothing is fetched. */
  readonly maxMs: number;
  /** Ends the wait sooner, but not the fetches, because the late keys will be asked for again. */
  readonly splitAfterMs?: number;
}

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
   * For requests. Calls `act` once: at once if no key is cold, or if their fetches would not end in time. Operations
   * with one and the same key run in the order of these calls. `late` has the ids of the keys that were not fetched in
   * time, and is never empty. REQUIRES: `act` touches none of their rows.
   */
  before<Result>(
    keys: readonly Key[],
    use: RowUse,
    wait: FetchWait,
    act: (late: ReadonlySet<string> | null) => Result | Promise<Result>,
  ): Result | Promise<Result>;
  /**
   * For a request's scan, which must not run if this is false: the rows were not fetched in time. Like the methods
   * below, it rejects only if the store was closed meanwhile.
   */
  range(range: RowRange, limit: number, waitMaxMs: number): Promise<boolean>;
  /** For background work, whose reads go after those of requests. It waits for as long as the disk needs. */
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
