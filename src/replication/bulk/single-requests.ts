/** Tracks whether this node, or a peer that it sends slices to, is serving single requests. */

import { call, controlMessage, serve } from "../../cluster/peers/wire/control-message.ts";
import { type MessageHandlers, PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { flag, noFields, single } from "../../cluster/peers/wire/wire-struct.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { REQUEST_TIMEOUT_DEFAULT_MS, SLICE_YIELD_FOR_MS } from "../../core/base/limits.ts";
import type { Needs } from "../replica/context.ts";

/** The response is true if a client has lately sent the node a single request. */
export const SINGLES = controlMessage({
  id: 60,
  name: "singles",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  request: noFields,
  response: single("isServing", flag),
});

/** Single requests count as over after a pause of this many of their usual gaps, within the limits below. */
const GAPS = 16;
const PAUSE_MIN_MS = 100;

export class SingleRequests {
  readonly #r: Needs<"channel" | "env">;
  /** The peers whose last response was yes, and its monotonic time. */
  readonly #serving = new Map<NodeId, number>();
  #lastMs = Number.NEGATIVE_INFINITY;
  /** The smoothed time between single requests here. */
  #gapMs = SLICE_YIELD_FOR_MS;

  constructor(r: Needs<"channel" | "env">) {
    this.#r = r;
  }

  get areServed(): boolean {
    const sinceMs = this.#r.env.clock.monotonicMs() - SLICE_YIELD_FOR_MS;
    for (const [node, atMs] of this.#serving) if (atMs <= sinceMs) this.#serving.delete(node);
    return this.#serving.size > 0 || this.#areServedHere();
  }

  note(): void {
    const nowMs = this.#r.env.clock.monotonicMs();
    this.#gapMs += (Math.min(nowMs - this.#lastMs, SLICE_YIELD_FOR_MS) - this.#gapMs) / GAPS;
    this.#lastMs = nowMs;
  }

  /** The question shares the request of a slice. False if the peer does not respond. */
  async ask(node: NodeId): Promise<boolean> {
    const { env, channel } = this.#r;
    const options = {
      timeoutMs: REQUEST_TIMEOUT_DEFAULT_MS,
      queue: "batch",
      isBulk: true,
    } as const;
    try {
      const isServing = await call(channel, node, SINGLES, undefined, options);
      if (isServing) this.#serving.set(node, env.clock.monotonicMs());
      else this.#serving.delete(node);
      return true;
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      return false;
    }
  }

  handlers(): MessageHandlers {
    return [serve(SINGLES, () => this.#areServedHere())];
  }

  #areServedHere(): boolean {
    const pauseMs = Math.min(Math.max(GAPS * this.#gapMs, PAUSE_MIN_MS), SLICE_YIELD_FOR_MS);
    return this.#r.env.clock.monotonicMs() - this.#lastMs < pauseMs;
  }
}
