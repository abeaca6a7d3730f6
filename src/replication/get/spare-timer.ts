import type { NodeId } from "../../core/base/ids.ts";
import type { QuorumTally } from "../../core/layout/quorum.ts";
import type { Timer } from "../../env/clock.ts";
import type { Needs } from "../replica/context.ts";
import { fallbackHealth } from "../routing/fallbacks.ts";

type SpareDeps = Needs<"env" | "membership" | "peerTimes">;

/** Tells a read to ask a spare owner when a peer is slower than usual, as during garbage collection or a slow fsync. */
export class SpareTimer {
  readonly #r: SpareDeps;
  /** The usual latency of the slowest peer that was asked. 0 while none was. */
  #usualMs = 0;
  #timer: Timer | null = null;

  constructor(r: SpareDeps) {
    this.#r = r;
  }

  asked(peer: NodeId): void {
    this.#usualMs = Math.max(this.#usualMs, this.#r.peerTimes.usualMs(peer));
  }

  /**
   * Calls `help` at most once, and not before the spare's round-trip time. `unasked`: nearest first, shrinks meanwhile.
   */
  begin(
    unasked: readonly NodeId[],
    tally: QuorumTally,
    waitedMs: number,
    help: (spare: NodeId) => void,
  ): void {
    const spare = this.#usualMs === 0 ? undefined : this.#choose(unasked, tally);
    if (spare === undefined) return;
    const afterMs = Math.max(this.#usualMs, this.#r.membership.roundTripMs(spare));
    this.#timer = this.#r.env.clock.after(Math.max(0, afterMs - waitedMs), () => {
      if (this.#choose(unasked, tally) === spare) help(spare);
    });
  }

  end(): void {
    this.#timer?.cancel();
  }

  /** Only a healthy owner: asking any other would also ask its fallback, although the owners are merely slow. */
  #choose(unasked: readonly NodeId[], tally: QuorumTally): NodeId | undefined {
    return unasked.find((node) => tally.needs(node) && fallbackHealth(this.#r, node) === "up");
  }
}
