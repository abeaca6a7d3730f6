/** The time of atomic keys. A wrong one would end a lock or a receipt for good, so it needs a second clock. */
import type { NodeId } from "../../core/base/ids.ts";
import type { AgreedTime } from "../../core/records/clock.ts";
import { GOSSIP_FANOUT } from "../members/cluster-limits.ts";
import type { ClockMonitor } from "./clock-monitor.ts";
import type { ClockVotes } from "./clock-votes.ts";

export interface TimeSource {
  /** Null while this node has no current sample of another machine, and needs one for a key with these owners. */
  now(owners: readonly NodeId[]): AgreedTime | null;
  /** Asks the owners, or other members, for their time. Resolves with the first response, or when all have failed. */
  sample(owners: readonly NodeId[]): Promise<void>;
}

export interface TimeSourceParts {
  readonly votes: Pick<ClockVotes, "isLocal">;
  readonly clocks: Pick<ClockMonitor, "agreed" | "isSampled">;
  /** The members of the current layout. */
  readonly members: () => readonly { readonly id: NodeId }[];
  /** A gossip exchange, which yields a sample. Rejects if the peer does not respond. */
  readonly ask: (peer: NodeId) => Promise<unknown>;
}

export class SampledTime implements TimeSource {
  readonly #parts: TimeSourceParts;
  readonly #asking = new Map<NodeId, Promise<unknown>>();
  /** No peer has responded since this node last asked. */
  #isCutOff = false;

  constructor(parts: TimeSourceParts) {
    this.#parts = parts;
  }

  now(owners: readonly NodeId[]): AgreedTime | null {
    const { votes, clocks, members } = this.#parts;
    if (clocks.isSampled) {
      this.#isCutOff = false;
      return clocks.agreed();
    }
    // A key's only owner needs no other machine for a round, and must not come to depend on one. Nor do most of its
    // owners while they share this machine, which they may until the labels are in the layout and the shard has moved.
    const isQuorumLocal = 2 * owners.filter((owner) => votes.isLocal(owner)).length > owners.length;
    const isAlone = this.#isCutOff || members().every(({ id }) => votes.isLocal(id));
    return isQuorumLocal && isAlone ? clocks.agreed() : null;
  }

  async sample(owners: readonly NodeId[]): Promise<void> {
    const { votes, members } = this.#parts;
    const isPeer = (node: NodeId): boolean => !votes.isLocal(node);
    const anyMembers = (): NodeId[] => members().map(({ id }) => id);
    const peers = owners.some(isPeer)
      ? owners.filter(isPeer)
      : anyMembers().filter(isPeer).slice(0, GOSSIP_FANOUT);
    // A response may be too slow for a sample. So `now` decides, whatever the outcome.
    await Promise.any(peers.map((peer) => this.#ask(peer))).catch(() => undefined);
    this.#isCutOff = !this.#parts.clocks.isSampled;
  }

  /** All keys that wait share one request to each peer. */
  #ask(peer: NodeId): Promise<unknown> {
    let asked = this.#asking.get(peer);
    if (asked === undefined) {
      asked = this.#parts.ask(peer).finally(() => this.#asking.delete(peer));
      this.#asking.set(peer, asked);
    }
    return asked;
  }
}
