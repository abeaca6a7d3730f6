/**
 * Holds conditional writes back from an owner that is overdue. A write that is sent to a hung owner waits for its
 * deadline and has an unknown outcome, whereas one that was held back can still go to the next owner.
 */
import { call } from "../../cluster/peers/wire/control-message.ts";
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { PROBE } from "../../cluster/peers/wire/probe-message.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { PEER_SILENT_MS } from "../../core/base/limits.ts";
import { within } from "../../env/worker.ts";
import type { Needs } from "../replica/context.ts";
import { CHECK_EVERY_MS } from "./turns.ts";

type Deps = Needs<"channel" | "env" | "peerTimes">;

export class LateOwners {
  readonly #r: Deps;
  readonly #isReachable: (node: NodeId) => boolean;
  /** All writes that wait for a node share one probe. */
  readonly #probes = new Map<NodeId, Promise<boolean>>();

  constructor(r: Deps, isReachable: (node: NodeId) => boolean) {
    this.#r = r;
    this.#isReachable = isReachable;
  }

  /** False as soon as the node responds or refuses the connection, and at the deadline. True once it is silent. */
  async hangs(node: NodeId, deadlineMs: number): Promise<boolean> {
    const { clock } = this.#r.env;
    const probe = this.#probes.get(node) ?? this.#probe(node);
    this.#probes.set(node, probe);
    while (this.#isReachable(node)) {
      const leftMs = Math.ceil(deadlineMs - clock.monotonicMs());
      const hangs = await within(clock, Math.min(leftMs, CHECK_EVERY_MS), probe);
      if (hangs !== undefined || leftMs <= CHECK_EVERY_MS) return hangs ?? false;
    }
    return true;
  }

  async #probe(node: NodeId): Promise<boolean> {
    const { channel, peerTimes } = this.#r;
    try {
      await call(channel, node, PROBE, node, { timeoutMs: PEER_SILENT_MS, queue: "direct" });
      return false;
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      // A probe also times out on a dead connection, or while this process is paused.
      return error.outcome === "timeout" && peerTimes.waitedMs(node) >= PEER_SILENT_MS;
    } finally {
      this.#probes.delete(node);
    }
  }
}
