/** Decides whether a plain value with a TTL is certainly live or certainly expired, given what the clocks did. */
import type { ClockBook } from "./clocks/clock-book.ts";
import type { Op } from "./history.ts";

interface World {
  readonly clocks: ClockBook;
  readonly nowMs: number;
}

/** A get, a list or a backup that has ended. */
export interface Reading {
  readonly id: number | string;
  readonly startMs: number;
  readonly endMs: number;
}

/**
 * True if the value has expired at no node. Its TTL started after the client sent the put. `isStored`: the reading has
 * found it, so that a wrong time before the reading has not removed it.
 */
export function isSurelyLive(
  { clocks }: World,
  put: Op,
  reading: Reading,
  isStored = false,
): boolean {
  if (put.ttlMs === 0) return true;
  const [sentMs, readMs] = [clocks.wallAt(put.startMs), clocks.wallAt(reading.endMs)];
  // Any attempt may have set the expiry, unless the only one was acknowledged.
  const setMs = put.status === "ok" && put.repeats === 0 ? clocks.wallAt(put.endMs) : readMs;
  return clocks.ensures(reading.id, (during) => {
    const endMs = sentMs + put.ttlMs - during(sentMs, setMs).startBehindMs;
    const fromMs = isStored ? clocks.wallAt(reading.startMs) : sentMs;
    return readMs + during(fromMs, readMs).endAheadMs < endMs;
  });
}

/** True if the value has expired at every node. REQUIRES: the put was executed once. */
export function isSurelyOver({ clocks, nowMs }: World, put: Op, reading: Reading): boolean {
  if (put.ttlMs === 0 || put.status !== "ok") return false;
  const [sentMs, ackedMs] = [clocks.wallAt(put.startMs), clocks.wallAt(put.endMs)];
  const readMs = clocks.wallAt(reading.startMs);
  return clocks.ensures(reading.id, (during) => {
    const endMs = ackedMs + put.ttlMs + during(sentMs, ackedMs).startAheadMs;
    return readMs - during(readMs, clocks.wallAt(nowMs)).endBehindMs > endMs;
  });
}
