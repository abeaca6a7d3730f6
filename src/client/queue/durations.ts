/** Estimates how much time a request needs, from the responses that one endpoint has lately given. */
import type { FlowKind } from "./flows.ts";

/** A node responds within its own timeout, so this much time is always enough. */
const NEED_MS_MAX = 5_000;
/** A request needs this multiple of the longest recent duration. */
const MARGIN = 1.5;
/** Each response lowers the longest duration to this share, which halves it after some thirty. */
const DECAY = 0.98;
/** The weight of each response in the mean. */
const MEAN_WEIGHT = 1 / 16;

interface Estimate {
  longestMs: number;
  meanMs: number;
  atMs: number;
}

export class Durations {
  readonly #estimates = new Map<FlowKind, Estimate>();

  note(kind: FlowKind, durationMs: number, nowMs: number): void {
    const known = this.#current(kind, nowMs);
    if (known) {
      known.longestMs = Math.max(durationMs, known.longestMs * DECAY);
      known.meanMs += (durationMs - known.meanMs) * MEAN_WEIGHT;
      known.atMs = nowMs;
    } else this.#estimates.set(kind, { longestMs: durationMs, meanMs: durationMs, atMs: nowMs });
  }

  /** `openMs` is the age of the oldest request in flight, which stands in while no request of the kind has ended. */
  needMs(kind: FlowKind, nowMs: number, openMs: number): number {
    const ownMs = this.longestMs(kind, nowMs) || (kind === "unbounded" ? 0 : openMs);
    // A write takes no less than a read, and one behind another write of its key no less than any other.
    const readMs = kind === "write" || kind === "sameKeyWrite" ? this.longestMs("read", nowMs) : 0;
    const writeMs = kind === "sameKeyWrite" ? this.longestMs("write", nowMs) : 0;
    return Math.min(NEED_MS_MAX, MARGIN * Math.max(ownMs, readMs, writeMs));
  }

  /** 0 if nothing is known. */
  longestMs(kind: FlowKind, nowMs: number): number {
    return this.#current(kind, nowMs)?.longestMs ?? 0;
  }

  /** Undefined if nothing is known. */
  meanMs(kind: FlowKind, nowMs: number): number | undefined {
    return this.#current(kind, nowMs)?.meanMs;
  }

  /** An estimate expires, or one that refuses every request would never be corrected. */
  #current(kind: FlowKind, nowMs: number): Estimate | undefined {
    const estimate = this.#estimates.get(kind);
    return estimate && nowMs - estimate.atMs < NEED_MS_MAX ? estimate : undefined;
  }
}
