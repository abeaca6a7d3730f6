/**
 * A counter as an ordinary record (docs/internals/counters.md). Each coordinator keeps one sibling, its *share*: the
 * running total of its adds in the current window. A delete writes a *reversal* of each share, with the negative total.
 * The number is the sibling's metadata and its value is empty, so the head of a record is enough to read a counter.
 */
import { byteString, utf8Encode } from "../base/bytes.ts";
import type { Hasher } from "../base/hasher.ts";
import { type ActorId, actorIdFromBytes } from "../base/ids.ts";
import { compareDots, withDot } from "./context.ts";
import { isLive, mergeRecords, newestStamp } from "./record.ts";
import type { CausalRecord, Context, Dot, Sibling } from "./version.ts";

/** The content type of a reversal. A share has none. */
const REVERSAL = "mirror";
const SUM_MAX = BigInt(Number.MAX_SAFE_INTEGER);
export const NO_VALUE: Uint8Array = new Uint8Array(0);

export interface CounterSum {
  /** Concurrent adds can carry it beyond 2^53. */
  readonly total: bigint;
  /** The end of the window. */
  readonly expiresAtMs: number;
}

export function isReversal(sibling: Sibling): boolean {
  return sibling.contentType === REVERSAL;
}

/** The same position in the column that belongs to the reversals of this one. */
function reversalDot({ actor, epoch, counter }: Dot): Dot {
  const flipped = String.fromCharCode(actor.charCodeAt(0) ^ 0xff) + actor.slice(1);
  return { actor: flipped as ActorId, epoch, counter };
}

function siblingIn({ siblings }: CausalRecord, { actor, epoch }: Dot): Sibling | undefined {
  return siblings.find(({ dot }) => dot.epoch === epoch && dot.actor === actor);
}

function liveShares({ siblings }: CausalRecord, nowMs: number): readonly Sibling[] {
  return siblings.filter((sibling) => !isReversal(sibling) && isLive(sibling, nowMs));
}

/**
 * The siblings without each share that a delete has reversed in full, and its reversal. The record may be of any kind
 * of namespace, because only a counter has two siblings with such dots.
 */
export function withoutReversed(record: CausalRecord): readonly Sibling[] {
  if (!record.siblings.some(isReversal)) return record.siblings;
  return record.siblings.filter(
    ({ dot }) => siblingIn(record, reversalDot(dot))?.dot.counter !== dot.counter,
  );
}

/** The sum of the live shares and their reversals. Null if the key is absent: every share is expired or reversed. */
export function sumOf(record: CausalRecord, nowMs: number): CounterSum | null {
  let total = 0n;
  let expiresAtMs = Number.POSITIVE_INFINITY;
  for (const share of liveShares(record, nowMs)) {
    const reversal = siblingIn(record, reversalDot(share.dot));
    if (reversal?.dot.counter === share.dot.counter) continue;
    total += BigInt(share.metadata) + BigInt(reversal?.metadata ?? 0);
    expiresAtMs = Math.min(expiresAtMs, share.expiresAtMs);
  }
  return expiresAtMs === Number.POSITIVE_INFINITY ? null : { total, expiresAtMs };
}

/** The counter as a client sees it: one sibling with decimal text, or none. Its dot names the text, for the ETag. */
export function shownCounter(hasher: Hasher, record: CausalRecord, nowMs: number): Sibling[] {
  const sum = sumOf(record, nowMs);
  if (sum === null) return [];
  const value = utf8Encode(String(sum.total));
  const dot = { actor: actorIdFromBytes(hasher.hash128(value)), epoch: 0, counter: 1 };
  const share = shareOf(hasher, dot, newestStamp(record), sum);
  const valueHash = hasher.hash64(value);
  const text = { value, valueBytes: value.length, valueHash, contentType: "text/plain" };
  return [{ ...share, ...text, metadata: "" }];
}

/** A counter has no version, so its ETag is its total and the end of its window. Takes what `shownCounter` returns. */
export function etagOfCounter({ value, expiresAtMs }: Sibling): string {
  return `"${byteString(value as Uint8Array)}@${expiresAtMs}"`;
}

/** A share that no put has made. */
export function shareOf(hasher: Hasher, dot: Dot, stamp: number, sum: CounterSum): Sibling {
  return {
    dot,
    stamp,
    deleted: false,
    value: NO_VALUE,
    valueBytes: 0,
    valueHash: hasher.hash64(NO_VALUE),
    contentType: "",
    metadata: String(sum.total),
    expiresAtMs: sum.expiresAtMs,
    writeQuorum: 1,
    sloppy: true,
    idempotencyKey: "",
    bodyDigest: "",
  };
}

export interface Add {
  readonly by: number;
  readonly windowMs: number;
}

/** The put that an add amounts to. */
export interface NextShare {
  readonly metadata: string;
  readonly expiresAtMs: number;
  /** What the share replaces. */
  readonly context: Context;
}

/**
 * Adds to the coordinator's share, under the `dot` that it has minted. Null if the sum would be no safe integer.
 * Windows end by `nowMs`, and the add counts in that of `addMs`.
 */
export function nextShare(
  local: CausalRecord,
  dot: Dot,
  { by, windowMs }: Add,
  nowMs: number,
  addMs = nowMs,
): NextShare | null {
  const sum = (sumOf(local, nowMs)?.total ?? 0n) + BigInt(by);
  if (sum > SUM_MAX || sum < -SUM_MAX) return null;
  // A new epoch is a new column, so its share begins at 0. The old column may have a later total somewhere else.
  const own = siblingIn(local, dot);
  const continued = own !== undefined && isLive(own, addMs) ? own : undefined;
  let context = expiredDots(local, nowMs);
  if (dot.counter > 1) {
    const previous = { actor: dot.actor, epoch: dot.epoch, counter: dot.counter - 1 };
    context = withDot(context, previous);
    // A reversal of an earlier total may still arrive. It must not be subtracted from a share that began again.
    if (continued === undefined) context = withDot(context, reversalDot(previous));
  }
  return {
    metadata: String(BigInt(continued?.metadata ?? 0) + BigInt(by)),
    // A total never moves to another window, even if the clock is set back.
    expiresAtMs: continued?.expiresAtMs ?? (Math.floor(addMs / windowMs) + 1) * windowMs,
    context,
  };
}

/** An add replaces the siblings of ended windows, which bounds the number of siblings. */
function expiredDots({ siblings }: CausalRecord, nowMs: number): Context {
  const expired = siblings.filter((sibling) => !isLive(sibling, nowMs));
  return expired.reduce<Context>((context, { dot }) => withDot(context, dot), []);
}

/** Completes a record of which only the head was read. */
export function withEmptyValues({ context, siblings }: CausalRecord): CausalRecord {
  return { context, siblings: siblings.map((sibling) => ({ ...sibling, value: NO_VALUE })) };
}

/**
 * The record after a delete that has seen it, with all values. Replacing the shares would not do: the next add of a
 * concurrent coordinator carries its whole total. Any two deletes make the same reversal of the same share.
 */
export function withReversals(
  seen: CausalRecord,
  nowMs: number,
  isDeleted: (share: Sibling) => boolean = () => true,
): CausalRecord {
  const whole = withEmptyValues(seen);
  const reversals = liveShares(whole, nowMs)
    .filter(isDeleted)
    .map((share) => ({
      ...share,
      dot: reversalDot(share.dot),
      contentType: REVERSAL,
      metadata: String(-BigInt(share.metadata)),
    }))
    .sort((a, b) => compareDots(a.dot, b.dot));
  return mergeRecords(whole, { context: reversals.map(({ dot }) => dot), siblings: reversals });
}
