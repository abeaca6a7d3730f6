/** Nodes of 0.1.0 cannot fetch pieces, so messages to them carry large values whole. */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { PIECE_BYTES } from "../../core/base/limits.ts";
import { hasLargeValue, largeValueOf } from "../../core/records/large-value.ts";
import type { CausalRecord, LargeValue } from "../../core/records/version.ts";
import { freeBytes } from "../../env/free-bytes.ts";
import type { Needs } from "../replica/context.ts";
import { asGone } from "./piece-messages.ts";

type Deps = Needs<"env" | "membership" | "store" | "underWay">;

export function isSentWhole(r: Deps, node: NodeId, record: CausalRecord): boolean {
  return hasLargeValue(record) && !r.membership.takesPieces(node);
}

/**
 * Calls `send` with the records and all their values in memory, one message per node at a time. Others wait until
 * `endMs` (monotonic). REQUIRES: the values are local and held. @throws PeerError VALUE_GONE when one is unreadable
 */
export function withWholeValues<T>(
  r: Deps,
  node: NodeId,
  records: readonly (CausalRecord | null)[],
  endMs: number,
  send: (wholes: readonly (CausalRecord | null)[]) => T | Promise<T>,
): Promise<T> {
  return r.underWay.linkTo(node).wholes.take(async () => {
    expectTime(r, endMs);
    const wholes: (CausalRecord | null)[] = [];
    for (const record of records) {
      const isWhole = record === null || !hasLargeValue(record);
      wholes.push(isWhole ? record : await wholeRecord(r, record));
    }
    return send(wholes);
  });
}

/** @throws PeerError when the deadline has passed while the message was queued. */
export function expectTime(r: Needs<"env">, endMs: number): void {
  if (r.env.clock.monotonicMs() < endMs) return;
  throw new PeerError("unreachable", "expired", "Not sent: its deadline passed in the queue");
}

async function wholeRecord(r: Deps, record: CausalRecord): Promise<CausalRecord> {
  const siblings = [];
  for (const sibling of record.siblings) {
    const large = largeValueOf(sibling);
    const value = large === null ? sibling.value : await wholeValue(r, large, sibling.valueBytes);
    siblings.push({ ...sibling, value });
  }
  return { context: record.context, siblings };
}

/** REQUIRES: as withWholeValues. @throws PeerError VALUE_GONE */
export async function wholeValue(
  r: Needs<"store">,
  value: LargeValue,
  valueBytes: number,
): Promise<Uint8Array> {
  const whole = new Uint8Array(valueBytes);
  try {
    for (let at = 0; at < valueBytes; at += PIECE_BYTES) {
      const piece = await r.store.values.read(value, at, Math.min(PIECE_BYTES, valueBytes - at));
      whole.set(piece, at);
      freeBytes(piece);
    }
  } catch (error) {
    throw asGone("unreachable", error);
  }
  return whole;
}
