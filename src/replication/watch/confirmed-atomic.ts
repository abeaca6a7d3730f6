/**
 * The confirmed read of an atomic key. Replicas also hold values that lost their round, so nothing is merged or written
 * back: the key is read by its own protocol, which is linearizable.
 */
import { ballotOf, valueSibling, valueSiblingOf } from "../../core/atomic/columns.ts";
import { etagOfRevision } from "../../core/atomic/revision.ts";
import { isLive, withoutValues } from "../../core/records/record.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import type { AtomicKeys } from "../atomic/atomic-keys.ts";
import { GET } from "../atomic/forward-message.ts";
import type { Needs } from "../replica/context.ts";
import { CONFIRM_TIMEOUT_MS, type ConfirmRequest, shownOf } from "./confirmed-read.ts";
import { isCovered, type KeyState } from "./key-state.ts";

type Keys = Pick<AtomicKeys, "value">;

/** Null if it has failed. */
export async function confirmAtomic(
  r: Needs<"clock">,
  keys: Keys,
  request: ConfirmRequest,
): Promise<KeyState | null> {
  const { key, named } = request;
  const job = { key, operation: GET, timeoutMs: CONFIRM_TIMEOUT_MS, isBulk: false, hops: 0 };
  const isDeleted = (head: CausalRecord): boolean => valueSiblingOf(head)?.deleted === true;
  // The owners reap a tombstone one after the other. A round for it would write the key again.
  const isSettled = (state: KeyState): boolean =>
    named.every((head) => isCovered(state, head) || (state.revision === 0 && isDeleted(head)));
  const read = await keys.value(job);
  if (read.status !== "decided" || read.result.status !== "read") return null;
  const first = stateOf(r, request, read.result.value, 0);
  if (isSettled(first)) return first;
  // Rule 5: a named value may still win its round, and its source will not name it again. A get that is queued like a
  // write ends after that round, or takes a higher term.
  const queued = await keys.value(job, true);
  if (queued.status !== "decided" || queued.result.status !== "read") return null;
  const state = stateOf(r, request, queued.result.value, Math.max(...named.map(ballotOf)));
  // A value that has lost may be written again with the same revision. Its source would take that for a mere change of
  // ballot, so the asker must keep its position until the source has the winner, which that round has just sent.
  return isSettled(state) ? state : null;
}

/** `settled`: no value with a ballot up to this one can win any more. */
function stateOf(
  r: Needs<"clock">,
  request: ConfirmRequest,
  value: Sibling,
  settled: number,
): KeyState {
  const revision = value.stamp;
  const last = valueSibling(Math.max(settled, value.dot.counter), revision, value);
  const hasExpiry = !value.deleted && value.expiresAtMs !== 0;
  return {
    shown: value.deleted ? null : shownOf(value, etagOfRevision(revision), 1, request),
    isExpired: value.deleted && request.named.some((head) => hasExpired(r, head)),
    revision,
    nextExpiryMs: hasExpiry ? value.expiresAtMs : Number.POSITIVE_INFINITY,
    head: withoutValues({ context: [last.dot], siblings: [last] }),
  };
}

/** An expiry is written as an ordinary tombstone, so only the row before it can tell. */
function hasExpired(r: Needs<"clock">, head: CausalRecord): boolean {
  const value = valueSiblingOf(head);
  return value !== undefined && !value.deleted && !isLive(value, r.clock.nowForExpiryMs());
}
