/** Estimates how much time a request needs, from the responses that one endpoint has lately given. */
import type { Kind } from "./waiter.ts";

/** A node responds within its own timeout, so this much time is always enough. */
const NEED_MS_MAX = 5_000;
/** A request needs this multiple of the longest recent duration. */
const MARGIN = 1.5;
/** Each response lowers the longest duration to this share, which halves it after some thirty. */
const DECAY = 0.98;

export class Durations {
  readonly #longest = new Map<Kind, { readonly durationMs: number; readonly atMs: number }>();

  note(kind: Kind, durationMs: number, nowMs: number): void {
    const longestMs = Math.max(durationMs, this.longestMs(kind, nowMs) * DECAY);
    this.#longest.set(kind, { durationMs: longestMs, atMs: nowMs });
  }

  /** `openMs` is the age of the oldest request in flight, which stands in while no request of the kind has ended. */
  needMs(kind: Kind, nowMs: number, openMs: number): number {
    const ownMs = this.longestMs(kind, nowMs) || (kind === "open" ? 0 : openMs);
    // A write takes no less than a read, and a crowded one no less than any other.
    const readMs = kind === "write" || kind === "crowded" ? this.longestMs("read", nowMs) : 0;
    const writeMs = kind === "crowded" ? this.longestMs("write", nowMs) : 0;
    return Math.min(NEED_MS_MAX, MARGIN * Math.max(ownMs, readMs, writeMs));
  }

  /** 0 if nothing is known. An estimate expires, or one that refuses every request would never be corrected. */
  longestMs(kind: Kind, nowMs: number): number {
    const last = this.#longest.get(kind);
    return last && nowMs - last.atMs < NEED_MS_MAX ? last.durationMs : 0;
  }
}
