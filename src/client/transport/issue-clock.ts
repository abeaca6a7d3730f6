/**
 * The clock that dates writes: the client's own, or the cluster's where the two differ
 * (docs/internals/client.md#write-ids-and-issue-times).
 */
import type { ClientWorld } from "../contract/http.ts";
import { untrackedNowMs } from "../contract/next-js.ts";

/** The Date header has steps of one second, and takes a while to arrive. */
const TOLERANCE_MS = 3_000;

export interface IssueClock {
  /** Whole ms since 1970. */
  nowMs(): number;
  /** Reads the cluster's time. Call with the headers of each response. */
  readonly onHeaders: (headers: Headers) => void;
  /** Call with the problem document of a write that this clock has dated. */
  refused(problem: { readonly horizonMs?: number }): void;
}

/**
 * Of two clocks, either can be the wrong one. A time that is too early costs one request, whereas one that is too late
 * can make a write count as undated. So the earlier clock counts, until a key refuses it. The time that the key names
 * is then a third clock, and the median counts.
 */
export function createIssueClock(world: ClientWorld): IssueClock {
  /** The cluster's time minus the monotonic time, so that a step of the client's clock does not move it. */
  let offsetMs = Number.NaN;
  /** The last Date header that was read. */
  let date: string | null = null;
  /** Likewise, of the last refusal. */
  let refusalOffsetMs = Number.NEGATIVE_INFINITY;
  const nowMs = (): number => {
    const ownMs = Math.floor(world.wallMs?.() ?? untrackedNowMs());
    const monotonicMs = world.nowMs();
    const dateMs = offsetMs + monotonicMs;
    const laterMs = Math.min(Math.max(ownMs, dateMs), refusalOffsetMs + monotonicMs);
    const medianMs = Math.round(Math.max(Math.min(ownMs, dateMs), laterMs));
    return Math.abs(medianMs - ownMs) > TOLERANCE_MS ? medianMs : ownMs;
  };
  return {
    nowMs,
    onHeaders: (headers) => {
      const text = headers.get("date");
      // The first response of each second is the closest to the cluster's time. One from a cache has an old date.
      if (!text || text === date || headers.get("cache-control")?.includes("max-age")) return;
      const dateMs = Date.parse(text);
      if (!dateMs) return;
      offsetMs = dateMs - world.nowMs();
      date = text;
    },
    refused: ({ horizonMs }) => {
      if (!horizonMs) return;
      refusalOffsetMs = horizonMs - world.nowMs();
      // A browser may hide Date. The horizon is second best, because another client's clock can have moved it.
      if (!date) offsetMs = refusalOffsetMs;
    },
  };
}
