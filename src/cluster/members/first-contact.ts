/**
 * Before this process announces itself to a peer, it asks whether another process is running under its id. Otherwise a
 * restored backup or a copied directory, started beside its live node, would pass for that node's next start and put it
 * out of service. The check is a `probe` of this node's own id, which every version supports.
 */
import type { NodeId } from "../../core/base/ids.ts";
import type { Clock } from "../../env/clock.ts";
import { sleep } from "../../env/worker.ts";
import { PeerError, type WireFields } from "../peers/wire/peer-channel.ts";
import { PROBE } from "../peers/wire/probe-message.ts";
import { PROBE_TIMEOUT_MS } from "./cluster-limits.ts";
import type { Liveliness } from "./member-entry.ts";

/** The peer waits PROBE_TIMEOUT_MS for the other process. The rest is for the network. */
export const CHECK_TIMEOUT_MS = 2 * PROBE_TIMEOUT_MS;

/** The original of a restored backup is probably alive and may just be paused, so probe again after this. */
export const SECOND_PROBE_MS = 1_500;

export interface FirstContactParts {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly isRestored: () => boolean;
  readonly isSuperseded: () => boolean;
  /** A peer reaches another process with this node's id. */
  readonly onTwin: (twin: Liveliness, reporter: NodeId) => void;
  /** A peer remembers a process with this id, earlier or later, that it cannot reach. */
  readonly onFormer: (former: Liveliness) => void;
  /** A peer in this node's cluster has responded. */
  readonly onAccepted: () => void;
  readonly onWrongCluster: (url: string, reason: string) => void;
}

export class FirstContact {
  readonly #parts: FirstContactParts;
  readonly #asking = new Map<NodeId, number>();

  constructor(parts: FirstContactParts) {
    this.#parts = parts;
  }

  /**
   * Resolves when this process may announce itself to the peer. `probe` sends a probe to that peer. @throws PeerError
   * if the peer does not respond, or if another process has this id
   */
  async with(
    peer: NodeId,
    probe: (fields: WireFields, timeoutMs: number) => Promise<WireFields>,
    url: string,
  ): Promise<void> {
    const { self, clock, isRestored, isSuperseded } = this.#parts;
    const { onTwin, onFormer, onAccepted, onWrongCluster } = this.#parts;
    this.#asking.set(peer, (this.#asking.get(peer) ?? 0) + 1);
    try {
      const question = PROBE.request.encode(self);
      const first = await probe(question, CHECK_TIMEOUT_MS);
      onAccepted();
      let response = PROBE.response.decode(first, self);
      if (!response.isReached && response.incarnation > 0 && isRestored()) {
        await sleep(clock, SECOND_PROBE_MS);
        response = PROBE.response.decode(await probe(question, CHECK_TIMEOUT_MS), self);
      }
      const { isReached, ...known } = response;
      if (isReached) onTwin(known, peer);
      else onFormer(known);
    } catch (error) {
      // A peer that is starting, or is in no cluster, refuses. It knows no other process.
      if (!(error instanceof PeerError) || error.outcome !== "refused") throw error;
      if (error.code === "wrong_cluster") onWrongCluster(url, error.message);
    } finally {
      const left = (this.#asking.get(peer) ?? 1) - 1;
      if (left > 0) this.#asking.set(peer, left);
      else this.#asking.delete(peer);
    }
    if (!isSuperseded()) return;
    throw new PeerError("unreachable", "superseded", "Not sent: another process has this id");
  }

  /** True while the peer probes for the other process. It must not mistake this one for it. */
  isAsking(peer: NodeId): boolean {
    return this.#asking.has(peer);
  }
}
