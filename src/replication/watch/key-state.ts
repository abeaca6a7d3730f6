/** What a watcher is told of a key, and how such states compare. */
import { ballotOf, valueSiblingOf } from "../../core/atomic/columns.ts";
import { equalDots } from "../../core/records/context.ts";
import { recordDescends } from "../../core/records/record.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";

export interface ShownValue
  extends Pick<Sibling, "valueBytes" | "contentType" | "metadata" | "expiresAtMs"> {
  /** As a get under the same conflict policy would send it. */
  readonly etag: string;
  /** When the value was last written, in microseconds since 1970. */
  readonly stamp: number;
  /** The number of live siblings. */
  readonly siblings: number;
  /** Null unless it was asked for and has at most LARGE_VALUE_BYTES. A counter's is its total as decimal text. */
  readonly value: Uint8Array | null;
}

export interface KeyState {
  /** Null if the key is absent. */
  readonly shown: ShownValue | null;
  /** The key is absent because its value has expired. */
  readonly isExpired: boolean;
  /** Of an atomic key, also after a delete; 0 if it has no row. Null for other keys. */
  readonly revision: number | null;
  /** When the state may change without a write. Infinity for never. */
  readonly nextExpiryMs: number;
  /** A counter has shares of two windows, from clocks that disagreed. A part of its total outlives its expiration. */
  readonly spansWindows?: boolean;
  /** The record behind the state, without values. Null if no owner has a row. */
  readonly head: CausalRecord | null;
}

/**
 * Whether a row that a source has named is no news to a watcher who was told `state`, so that it needs no read. It
 * ignores time: a row that is named for its expiry must be read anyway.
 */
export function isCovered(state: KeyState, named: CausalRecord | null): boolean {
  const { head } = state;
  if (head === null || named === null) return false;
  if (state.revision === null) return recordDescends(head, named);
  const value = valueSiblingOf(named);
  if (isSameRevision(valueSiblingOf(head), value)) return true;
  return ballotOf(named) <= ballotOf(head) && (value?.stamp ?? 0) < state.revision;
}

/**
 * Whether telling `b` after `a` would be a repeat. Equal ETags are not enough: a key may be absent again, or a counter
 * back at its total, and some watcher may have seen the state in between.
 */
export function isSameState(a: KeyState, b: KeyState): boolean {
  if (a.shown?.etag !== b.shown?.etag || a.shown?.siblings !== b.shown?.siblings) return false;
  if (a.head === null || b.head === null) return false;
  if (a.revision !== null) return a.revision === b.revision;
  const { siblings } = b.head;
  return (
    a.head.siblings.length === siblings.length &&
    a.head.siblings.every(({ dot }, at) => equalDots(dot, (siblings[at] as Sibling).dot))
  );
}

/** Of two values of an atomic key. One that lost its round may have the same number as another. */
export function isSameRevision(a: Sibling | undefined, b: Sibling | undefined): boolean {
  if (a === undefined || b === undefined) return false;
  return (
    a.stamp === b.stamp &&
    a.deleted === b.deleted &&
    a.valueHash.hi === b.valueHash.hi &&
    a.valueHash.lo === b.valueHash.lo &&
    a.expiresAtMs === b.expiresAtMs &&
    a.contentType === b.contentType &&
    a.metadata === b.metadata
  );
}
