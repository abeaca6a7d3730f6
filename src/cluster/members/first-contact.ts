/**
 * Before this process announces itself to a peer, it asks whether another process is running under its id. Otherwise a
 * restored backup or a copied directory, started beside its live node, would pass for that node's next start and put it
 * out of service. The check is a `probe` of this node's own id.
 */

import type { NodeId } from "../../core/base/ids.ts";
import type { Clock } from "../../env/clock.ts";
import { sleep } from "../../env/worker.ts";
import { PeerError, type WireFields } from "../peers/wire/peer-channel.ts";
import { PROBE } from "../peers/wire/probe-message.ts";
import { PROBE_TIMEOUT_MS } from "./cluster-limits.ts";
import type { OtherProcess } from "./identity.ts";
import { compareLiveliness, type Liveliness } from "./member-entry.ts";
import type { ProbeBudget } from "./probe-budget.ts";

/** The peer waits PROBE_TIMEOUT_MS for the other process. The rest is for the network. */
export const CHECK_TIMEOUT_MS = 2 * PROBE_TIMEOUT_MS;

/** A process that a peer cannot reach may be paused, or still send heartbeats, so probe again after this. */
export const SECOND_PROBE_MS = 1_500;

/** Newer heartbeats in a row that prove a running process. The last ones of an ended process may still be spreading. */
const RISES_OF_A_TWIN = 3;

type Probe = (fields: WireFields, timeoutMs: number) => Promise<WireFields>;

export interface FirstContactParts {
  readonly self: NodeId;
  /** Identifies the heartbeats of this process. */
  readonly nonce: number;
  readonly clock: Clock;
  /** For checks that have failed before. Every message to such a peer would repeat them. */
  readonly budget: ProbeBudget;
  readonly isRestored: () => boolean;
  readonly isSuperseded: () => boolean;
  /** A peer reaches another process with this node's id, or keeps receiving its heartbeats. */
  readonly onTwin: (twin: OtherProcess, reporter: NodeId) => void;
  /** A peer remembers a process with this id, earlier or later, that it cannot reach. */
  readonly onFormer: (former: OtherProcess) => void;
  /** A peer in this node's cluster has responded. */
  readonly onAccepted: () => void;
  readonly onWrongCluster: (url: string, reason: string) => void;
}

export class FirstContact {
  /** Another process seems to be running, and no peer has admitted this one. It must not serve meanwhile. */
  suspectsTwin = false;
  #wasAdmitted = false;
  readonly #parts: FirstContactParts;
  readonly #asking = new Map<NodeId, number>();
  /** The peers whose last check got no response. */
  readonly #unanswered = new Set<NodeId>();
  /** The peers whose address for this node leads to this process, as after an ordinary restart. */
  readonly #probedBy = new Set<NodeId>();

  constructor(parts: FirstContactParts) {
    this.#parts = parts;
  }

  /**
   * Resolves when this process may announce itself to the peer. `probe` sends a probe to that peer. @throws PeerError
   * if the peer does not respond, or if another process has this id
   */
  async with(peer: NodeId, probe: Probe, url: string): Promise<void> {
    const { budget } = this.#parts;
    if (!this.#unanswered.has(peer)) return this.#attempt(peer, probe, url);
    if (!budget.hasToken) {
      throw new PeerError("unreachable", "peer_failing", "Not sent: the peers do not respond");
    }
    await budget.run(() => this.#attempt(peer, probe, url));
  }

  async #attempt(peer: NodeId, probe: Probe, url: string): Promise<void> {
    const { isSuperseded, onWrongCluster } = this.#parts;
    this.#asking.set(peer, (this.#asking.get(peer) ?? 0) + 1);
    this.#unanswered.delete(peer);
    try {
      await this.#check(peer, probe);
    } catch (error) {
      if (!(error instanceof PeerError) || error.outcome !== "refused") {
        this.#unanswered.add(peer);
        throw error;
      }
      // A peer that is starting, or is in no cluster, refuses. It knows no other process.
      if (error.code === "wrong_cluster") onWrongCluster(url, error.message);
      // Nor can it clear a suspicion, so it must be asked again.
      if (this.suspectsTwin) throw error;
    } finally {
      const left = (this.#asking.get(peer) ?? 1) - 1;
      if (left > 0) this.#asking.set(peer, left);
      else this.#asking.delete(peer);
    }
    if (!isSuperseded()) return;
    throw new PeerError("unreachable", "superseded", "Not sent: another process has this id");
  }

  async #check(peer: NodeId, probe: Probe): Promise<void> {
    const { self, nonce, clock, isRestored, onTwin, onFormer, onAccepted } = this.#parts;
    let before: Liveliness | undefined;
    for (let rises = 0; ; rises++) {
      const sentMs = clock.monotonicMs();
      const response = await probe(PROBE.request.encode(self), CHECK_TIMEOUT_MS);
      onAccepted();
      const { isReached, ...known } = PROBE.response.decode(response, self);
      const isOther = known.incarnation > 0 && known.nonce !== nonce;
      const mayBeElsewhere = isRestored() || !this.#probedBy.has(peer);
      const mayRun =
        isOther && (before === undefined ? mayBeElsewhere : compareLiveliness(known, before) > 0);
      if (isReached || (mayRun && rises === RISES_OF_A_TWIN)) return onTwin(known, peer);
      if (!mayRun) {
        this.#wasAdmitted = true;
        this.suspectsTwin = false;
        return onFormer(known);
      }
      if ((rises > 0 || isRestored()) && !this.#wasAdmitted) this.suspectsTwin = true;
      before = known;
      // A process that suspects nothing yet needs the next response before COPY_CHECK_WAIT_MS lets it serve.
      const spentMs = this.suspectsTwin ? 0 : clock.monotonicMs() - sentMs;
      await sleep(clock, Math.max(0, SECOND_PROBE_MS - spentMs));
    }
  }

  /** Records a probe of this node. True if the peer is looking for the other process, and must not find this one. */
  interceptsProbe(peer: NodeId): boolean {
    this.#probedBy.add(peer);
    return this.#asking.has(peer);
  }
}
