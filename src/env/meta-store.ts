/** Small durable values by name; changes are committed with FULL sync before the call returns. */
export interface MetaStore {
  get(name: string): Uint8Array | undefined;
  set(name: string, value: Uint8Array): void;
  /** Writes all values in one commit. */
  setAll(values: MetaValues): void;
  delete(name: string): void;
  names(prefix: string): string[];
}

export type MetaValues = ReadonlyMap<string, Uint8Array>;

/**
 * Set with the first layout that has an atomic or counters namespace, and never removed. Storing it raises the format
 * of the database, so that an older program refuses the file instead of taking such rows for damage.
 */
export const HAS_KINDS_META = "has-kinds";

/** Likewise for the first namespace with a partition key, whose rows an older program would take for misplaced. */
export const HAS_PARTITION_KEYS_META = "has-partition-keys";
