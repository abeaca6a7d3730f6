import type { NodeId } from "../../core/base/ids.ts";
import type { Clock } from "../../env/clock.ts";

/** How long an exchange counts as active after its last message. Longer than the gaps between messages. */
const QUIET_MS = 2_000;

/**
 * Limits a node to exchanging rows with one peer at a time, whichever side began. Otherwise two peers would both push
 * the rows that this node missed, and it would pull them a third time.
 */
export class Busy {
  readonly #clock: Clock;
  /** The peer of this node's own round, while that round exchanges rows. */
  #own: NodeId | null = null;
  /** The peer whose round is exchanging rows with this node, and when that belief expires. */
  #other: NodeId | null = null;
  #otherUntilMs = 0;
  /** Rebuilds and catch-ups under way. Rounds are refused meanwhile, since they would send the same rows. */
  pulls = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records a message from the exchange phase of a peer's round. */
  noteMessageFrom(peer: NodeId): void {
    this.#other = peer;
    this.#otherUntilMs = this.#clock.monotonicMs() + QUIET_MS;
  }

  get other(): NodeId | null {
    return this.#clock.monotonicMs() < this.#otherUntilMs ? this.#other : null;
  }

  /** True when this node must refuse the peer's request to compare. */
  refuses(peer: NodeId): boolean {
    if (this.pulls > 0) return true;
    const { other } = this;
    return (this.#own !== null && this.#own !== peer) || (other !== null && other !== peer);
  }

  /** False if this node's round must give way. In a tie, the lower node id wins. */
  mayBegin(self: NodeId, peer: NodeId): boolean {
    if (this.pulls > 0) return false;
    const { other } = this;
    return other === null || (other === peer && self < peer);
  }

  /** Claims the exchange for this node's round, if it may begin. */
  begin(self: NodeId, peer: NodeId): boolean {
    if (!this.mayBegin(self, peer)) return false;
    this.#own = peer;
    return true;
  }

  end(): void {
    this.#own = null;
  }
}
