/**
 * Small durable values by name. A change is visible at once, and becomes durable in the background, in the order of
 * all writes. A full disk refuses it with DiskFullError, and never takes it back later. Peer messages and
 * administrative responses wait for it by themselves (docs/internals/commits.md).
 */
export interface MetaStore {
  get(name: string): Uint8Array | undefined;
  set(name: string, value: Uint8Array): void;
  /** Writes all values in one commit. */
  setAll(values: MetaValues): void;
  /** Deletes all names in one commit. */
  delete(...names: string[]): void;
  names(prefix: string): string[];
  readonly whenDurable: DurabilityBarrier;
  /** Blocks until the changes so far are durable. Only for a node that serves nothing. @throws DiskFullError */
  syncNow(): void;
}

/**
 * Waits until all changes of meta values and all removals of rows so far are durable. Null if they already are, and
 * false if the time ran out first.
 */
export type DurabilityBarrier = (timeoutMs: number) => Promise<boolean> | null;

export type MetaValues = ReadonlyMap<string, Uint8Array>;

/**
 * Stored with the first layout that has this release's cluster version, and never removed. Storing it raises the
 * database to the newest format, so that the previous release refuses the file instead of taking it for damaged.
 */
export const CLUSTER_VERSION_META = "layout/cluster-version-9";
