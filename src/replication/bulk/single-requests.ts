/** Tracks whether this node, or a peer that it sends slices to, is serving single requests. */
import { type MessageHandlers, messageKind, PeerError } from "../../cluster/peers/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { SLICE_YIELD_FOR_MS } from "../../core/base/limits.ts";
import type { Needs } from "../replica/context.ts";

/** No fields. The response is [true] if a client has lately sent the node a single request. */
export const SINGLES = messageKind(60, "singles", "nothing-stored");

const ASK_EVERY_MS = SLICE_YIELD_FOR_MS / 4;

export class SingleRequests {
  readonly #r: Needs<"channel" | "env">;
  /** Monotonic times. */
  readonly #askedMs = new Map<NodeId, number>();
  #hereMs = Number.NEGATIVE_INFINITY;
  #atPeerMs = Number.NEGATIVE_INFINITY;

  constructor(r: Needs<"channel" | "env">) {
    this.#r = r;
  }

  get areServed(): boolean {
    return this.#isRecent(Math.max(this.#hereMs, this.#atPeerMs));
  }

  note(): void {
    this.#hereMs = this.#r.env.clock.monotonicMs();
  }

  /** Asks the peer, unless it was asked a moment ago. The question shares the request of a slice. */
  ask(node: NodeId): void {
    const { env, channel } = this.#r;
    const nowMs = env.clock.monotonicMs();
    if (nowMs < (this.#askedMs.get(node) ?? Number.NEGATIVE_INFINITY) + ASK_EVERY_MS) return;
    this.#askedMs.set(node, nowMs);
    const options = { timeoutMs: SLICE_YIELD_FOR_MS, lane: "batch", isBulk: true } as const;
    channel.send(node, SINGLES, [], options).then(
      ([isServing]) => {
        if (isServing === true) this.#atPeerMs = env.clock.monotonicMs();
      },
      (error: unknown) => {
        // A released node does not know the message, and an unreachable one is not slowed down.
        if (!(error instanceof PeerError)) throw error;
      },
    );
  }

  handlers(): MessageHandlers {
    return [[SINGLES, () => [this.#isRecent(this.#hereMs)]]];
  }

  #isRecent(atMs: number): boolean {
    return this.#r.env.clock.monotonicMs() - atMs < SLICE_YIELD_FOR_MS;
  }
}
