/** Tracks whether this node, or a peer that it sends slices to, is serving single requests. */
import { type MessageHandlers, messageKind, PeerError } from "../../cluster/peers/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { REQUEST_TIMEOUT_DEFAULT_MS, SLICE_YIELD_FOR_MS } from "../../core/base/limits.ts";
import type { Needs } from "../replica/context.ts";

/** No fields. The response is [true] if a client has lately sent the node a single request. */
export const SINGLES = messageKind(60, "singles", "nothing-stored");

export class SingleRequests {
  readonly #r: Needs<"channel" | "env">;
  /** Monotonic times. */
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

  /** The question shares the request of a slice. False if the peer does not respond. */
  async ask(node: NodeId): Promise<boolean> {
    const { env, channel } = this.#r;
    const options = { timeoutMs: REQUEST_TIMEOUT_DEFAULT_MS, lane: "batch", isBulk: true } as const;
    try {
      const [isServing] = await channel.send(node, SINGLES, [], options);
      if (isServing === true) this.#atPeerMs = env.clock.monotonicMs();
      return true;
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      // A released node refuses the message.
      return error.code === "unknown_kind";
    }
  }

  handlers(): MessageHandlers {
    return [[SINGLES, () => [this.#isRecent(this.#hereMs)]]];
  }

  #isRecent(atMs: number): boolean {
    return this.#r.env.clock.monotonicMs() - atMs < SLICE_YIELD_FOR_MS;
  }
}
