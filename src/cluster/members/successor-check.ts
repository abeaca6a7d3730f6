/**
 * Gossip about a later process with this node's id does not say whether that process still runs. If it has ended, this
 * database is an old copy, which only a restart repairs. If a peer reaches it, this process stays out of service for
 * good: a supervisor would otherwise restart a duplicate until it takes the node's place.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { RESTART_DUE } from "../../env/env.ts";
import { call } from "../peers/wire/control-message.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import { PROBE } from "../peers/wire/probe-message.ts";
import { CHECK_TIMEOUT_MS, SECOND_PROBE_MS } from "./first-contact.ts";
import { COPY_ADVICE, type ProcessIdentity } from "./identity.ts";
import { compareLiveliness, type Liveliness } from "./member-entry.ts";
import type { MemberParts } from "./member-list.ts";

interface Parts extends MemberParts {
  readonly self: NodeId;
  readonly identity: ProcessIdentity;
}

export class SuccessorCheck {
  readonly #parts: Parts;
  /** The successor's newest heartbeat that a peer has reported. While it rises, some member hears that process. */
  #newest: Liveliness | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Asks all peers once, and may end the process. Returns the delay until the next time. */
  async step(): Promise<number> {
    const { env, identity, members } = this.#parts;
    const successor = identity.unconfirmedSuccessor;
    if (successor === null) return SECOND_PROBE_MS;
    const before = this.#newest;
    const asked = [...members.others()].map(({ entry }) => this.#misses(entry.id, successor));
    const isMissed = (await Promise.all(asked)).includes(true);
    if (isMissed && this.#newest === before && identity.unconfirmedSuccessor !== null) {
      const fields = {
        incarnation: identity.incarnation,
        otherIncarnation: successor.incarnation,
        otherAddress: successor.peerUrl,
      };
      env.logger.error("database-is-a-copy", { ...fields, advice: COPY_ADVICE });
      // If the other one was outdated, this is the directory to keep.
      const cause = successor.isOutdated === true ? RESTART_DUE : undefined;
      env.failStop("another process was this node after this database was last used", cause);
    }
    return SECOND_PROBE_MS;
  }

  /** True if the peer knows of the successor, and so of its address, but cannot reach it. */
  async #misses(peer: NodeId, successor: Liveliness): Promise<boolean> {
    const { channel, self, identity } = this.#parts;
    try {
      const options = { timeoutMs: CHECK_TIMEOUT_MS, queue: "direct" } as const;
      const known = await call(channel, peer, PROBE, self, options);
      if (known.isReached) identity.foundTwin(known, peer);
      if (known.isReached || compareLiveliness(known, { ...successor, counter: 0 }) < 0)
        return false;
      if (this.#newest === undefined || compareLiveliness(known, this.#newest) > 0)
        this.#newest = known;
      return true;
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      return false;
    }
  }
}
