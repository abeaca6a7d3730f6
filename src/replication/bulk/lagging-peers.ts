/**
 * Finds the peers that have stopped responding to slices, long before the failure detector does. Otherwise each slice
 * would wait anew for such a peer before it asks another owner.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { FALLBACK_AFTER_MIN_MS, SLICE_YIELD_FOR_MS } from "../../core/base/limits.ts";
import type { Needs } from "../replica/context.ts";

const ASK_EVERY_MS = SLICE_YIELD_FOR_MS / 4;

/** Times are monotonic. */
interface Peer {
  nextMs: number;
  /** When the oldest unanswered question is overdue. Null without one. */
  overdueMs: number | null;
}

export class LaggingPeers {
  readonly #r: Needs<"env" | "peerTimes">;
  readonly #ask: (node: NodeId) => Promise<boolean>;
  readonly #peers = new Map<NodeId, Peer>();

  /** @param ask sends a small message along with the slices, and tells whether the peer responded. */
  constructor(r: Needs<"env" | "peerTimes">, ask: (node: NodeId) => Promise<boolean>) {
    this.#r = r;
    this.#ask = ask;
  }

  /** Asks the peer, unless it was asked a moment ago. Call it for each message. */
  track(node: NodeId): void {
    const nowMs = this.#r.env.clock.monotonicMs();
    const known = this.#peers.get(node);
    if (known !== undefined && nowMs < known.nextMs) return;
    const peer = known ?? { nextMs: 0, overdueMs: null };
    this.#peers.set(node, peer);
    peer.nextMs = nowMs + ASK_EVERY_MS;
    peer.overdueMs ??= nowMs + FALLBACK_AFTER_MIN_MS + this.#r.peerTimes.sliceOverdueMs(node);
    void this.#ask(node).then((hasResponded) => {
      if (hasResponded) peer.overdueMs = null;
    });
  }

  has(node: NodeId): boolean {
    const overdueMs = this.#peers.get(node)?.overdueMs ?? null;
    if (overdueMs === null || this.#r.env.clock.monotonicMs() < overdueMs) return false;
    // It may get no other message that would show its return.
    this.track(node);
    return true;
  }
}
