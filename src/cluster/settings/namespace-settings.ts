/**
 * Namespace settings that can change without moving data. Every node holds all of them, and the last write of each
 * setting wins. settings-store.ts stores them; settings-spread.ts propagates them.
 */

import type { NamespaceId } from "../../core/base/ids.ts";
import type { ConsistencyLevel } from "../../core/layout/consistency.ts";
import type { ConflictPolicy } from "../../core/records/conflict.ts";

export interface NamespaceSettings {
  readonly conflict: ConflictPolicy;
  readonly consistency: ConsistencyLevel;
  /** The TTL of a put that gives none; 0 for no expiry. An explicit ttl=0 never expires. */
  readonly defaultTtlSeconds: number;
  /** Longer values are refused. At most VALUE_BYTES_MAX. */
  readonly valueBytesMax: number;
  /** The `Cache-Control: max-age` of a get; null for `private, no-cache`. */
  readonly maxAgeSeconds: number | null;
  /** Only the owners of a key count, in reads and writes: sloppy=false is the default, and sloppy=true is refused. */
  readonly strict: boolean;
}

export const DEFAULT_NAMESPACE_SETTINGS_WITHOUT_LIMITS: Omit<NamespaceSettings, "valueBytesMax"> = {
  conflict: "majority",
  consistency: "quorum",
  defaultTtlSeconds: 0,
  maxAgeSeconds: null,
  strict: false,
};

export interface NamespaceSettingsStore {
  get(namespace: NamespaceId): NamespaceSettings;
  /**
   * Stores a change (see settings-change.ts) and sends it to the other nodes. `stored`: a majority of the storage
   * members has it on disk. `unavailable`: that was not confirmed in time, but the change may still take effect.
   */
  set(namespace: NamespaceId, settings: NamespaceSettings): Promise<"stored" | "unavailable">;
}
