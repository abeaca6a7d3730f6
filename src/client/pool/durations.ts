/** Estimates how much time a request needs, from the responses that one endpoint has lately given. */
import type { Kind } from "./waiter.ts";

/** A node responds within its own timeout, so this much time is always enough. */
export const NEED_MS_MAX = 5_000;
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

  /** 0 if nothing is known. */
  needMs(kind: Kind, nowMs: number): number {
    // A crowded write takes no less than any other.
    const otherMs = kind === "crowded" ? this.longestMs("write", nowMs) : 0;
    return Math.min(NEED_MS_MAX, MARGIN * Math.max(otherMs, this.longestMs(kind, nowMs)));
  }

  /** 0 if nothing is known. An estimate expires, or one that refuses every request would never be corrected. */
  longestMs(kind: Kind, nowMs: number): number {
    const last = this.#longest.get(kind);
    return last && nowMs - last.atMs < NEED_MS_MAX ? last.durationMs : 0;
  }
}
