/**
 * Frees expired values before their record may be reaped (docs/internals/usage.md#expired-values-are-freed). Each
 * becomes a tombstone that takes its place among concurrent writes, so every read has the same result as before.
 */
import type { ActorId } from "../base/ids.ts";
import { dataOf } from "./atomic-columns.ts";
import { compareDots, covers, withDot } from "./context.ts";
import { isReapable } from "./reap.ts";
import type { CausalRecord, Dot, Sibling } from "./version.ts";

/** What a tombstone holds. */
export const NO_CONTENT = {
  deleted: true,
  value: new Uint8Array(0),
  valueBytes: 0,
  /** xxHash64 of no bytes. */
  valueHash: { hi: 0xef46db37, lo: 0x51d8e999 },
  contentType: "",
  metadata: "",
} as const;

/** True when the record has values, and all have been expired for longer than `keptMs`. */
export function isFreeable(record: CausalRecord, nowMs: number, keptMs: number): boolean {
  const { context, siblings } = dataOf(record);
  const values = siblings.filter(({ deleted }) => !deleted);
  // A merge would drop a tombstone that the context already covers, and an older value could then win.
  if (values.some(({ dot }) => covers(context, freedDot(dot)))) return false;
  return isReapable({ context, siblings: values }, nowMs, keptMs);
}

/**
 * The record with a tombstone for each value. Every node makes the same bytes of the same record. A tombstone keeps the
 * value's stamp: a later one would hide a concurrent write, and an earlier one reveal a hidden value.
 * REQUIRES: a plain record that `isFreeable`.
 */
export function freed(record: CausalRecord): CausalRecord {
  const siblings = record.siblings
    .map((one) => (one.deleted ? one : { ...one, ...NO_CONTENT, dot: freedDot(one.dot) }))
    .sort((a, b) => compareDots(a.dot, b.dot));
  const context = siblings.reduce((seen, { dot }) => withDot(seen, dot), record.context);
  return { context, siblings };
}

/**
 * The same position in the column for the tombstones of this one, and the reverse. Only the actor's last bit differs,
 * so ties between equal stamps of two actors are broken as before.
 */
export function freedDot({ actor, epoch, counter }: Dot): Dot {
  const last = String.fromCharCode(actor.charCodeAt(actor.length - 1) ^ 1);
  return { actor: (actor.slice(0, -1) + last) as ActorId, epoch, counter };
}

/** True for a client's delete. The tombstone of a freed value keeps its expiry. */
export function isDelete({ deleted, expiresAtMs }: Sibling): boolean {
  return deleted && expiresAtMs === 0;
}
