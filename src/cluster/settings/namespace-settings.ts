/**
 * Namespace settings that can change without moving data. Every node holds all of them, and the last write of each
 * setting wins. settings-store.ts stores them; settings-spread.ts propagates them.
 */

import type { NamespaceId } from "../../core/base/ids.ts";
import type { ConsistencyLevel } from "../../core/layout/consistency.ts";
import type { ConflictPolicy } from "../../core/records/conflict.ts";

/** The settings for sharing a cluster. */
export interface NamespaceLimits {
  /** Above this size of one copy, puts and adds are refused; null for no quota. */
  readonly bytesMax: number | null;
  /** Null for no rate limit. */
  readonly requestsPerSecondPerNode: number | null;
  /** The namespace cannot be deleted. */
  readonly protected: boolean;
  /** Each write is logged. */
  readonly auditWrites: boolean;
}

export const NO_LIMITS: NamespaceLimits = {
  bytesMax: null,
  requestsPerSecondPerNode: null,
  protected: false,
  auditWrites: false,
};

export const LIMIT_NAMES = Object.keys(NO_LIMITS) as readonly (keyof NamespaceLimits)[];

/** The limits that are given, and differ from their defaults. */
export function limitsSetIn(settings: Partial<NamespaceLimits>): Partial<NamespaceLimits> {
  const names = LIMIT_NAMES.filter(
    (name) => (settings[name] ?? NO_LIMITS[name]) !== NO_LIMITS[name],
  );
  return Object.fromEntries(names.map((name) => [name, settings[name]]));
}

export interface NamespaceSettings extends NamespaceLimits {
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
  ...NO_LIMITS,
};

export interface NamespaceSettingsStore {
  get(namespace: NamespaceId): NamespaceSettings;
  /**
   * Stores a change (see settings-change.ts) and sends it to the other nodes. `stored`: a majority of the storage
   * members has it on disk. `unavailable`: that was not confirmed in time, but the change may still take effect.
   */
  set(namespace: NamespaceId, settings: NamespaceSettings): Promise<"stored" | "unavailable">;
}
