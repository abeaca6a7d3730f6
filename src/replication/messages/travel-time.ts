import type { MessageContext } from "../../cluster/peers/wire/peer-channel.ts";
import { REQUEST_TIMEOUT_DEFAULT_MS, REQUEST_TIMEOUT_MAX_MS } from "../../core/base/limits.ts";
import { recordBytes } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";

/** The assumed throughput of a slow link between regions. */
const LINK_BYTES_PER_MS = 1_000;
/**
 * The assumed throughput to an owner while a client waits. The largest value then leaves half the time for a fallback.
 */
const PATIENCE_BYTES_PER_MS = 10_000;

/** A node that runs a request for another gets this share of the time, so that the sender still waits for it. */
export const HOP_SHARE = 0.9;
/** A deadline may be noticed 20 ms late. */
const RESPONSE_MARGIN_MS = 25;
/** A request waits for read-ahead for this share of its time, and is then refused while its sender still listens. */
export const READ_AHEAD_SHARE = 0.75;
/** Clock drift can make a message seem this much older than it is. See PEER_SESSION_LIFE_MS. */
const AGE_ERROR_MS = 2_000;

/** The monotonic deadline of a request that another node has handed over. Null if its sender has given up. */
export function deadlineOf(context: MessageContext, nowMs: number, lifeMs: number): number | null {
  // The message may have waited in the socket while this process was paused.
  const ageMs = nowMs - (context.diesMs - lifeMs) - (context.waitedMs ?? 0);
  return ageMs > context.timeoutMs + AGE_ERROR_MS ? null : nowMs + context.timeoutMs;
}

/**
 * The time for an atomic operation that another node waits for. Its response must be back before that node gives up,
 * even if it only says that the time ran out: otherwise the outcome is unknown.
 */
export function handedOverMs(leftMs: number, roundTripMs: number): number {
  const ownMs = Math.max(0, leftMs - roundTripMs);
  return Math.min(HOP_SHARE * ownMs, ownMs - Math.min(RESPONSE_MARGIN_MS, ownMs / 4));
}

/** The timeout of a background transfer, which must succeed on slow links too. */
export function timeoutForBytes(bytes: number): number {
  return Math.min(REQUEST_TIMEOUT_DEFAULT_MS + travelMs(bytes), REQUEST_TIMEOUT_MAX_MS);
}

/** The transfer time on a slow link. */
export function travelMs(bytes: number): number {
  return bytes / LINK_BYTES_PER_MS;
}

/**
 * The extra wait before a large record is hedged to another node. Each further copy on the same link delays all of
 * them, until none arrives. Large values count in full, because a node acknowledges only once they are on its disk.
 */
export function morePatienceMs(record: CausalRecord): number {
  return recordBytes(record) / PATIENCE_BYTES_PER_MS;
}
