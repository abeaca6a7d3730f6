/**
 * Tracks which peers have rejected this process since startup, for `/readyz`. A node that first ran alone and then got
 * `--join`, or has another cluster's directory or secret, would otherwise run as its own cluster and acknowledge writes
 * that no other node sees.
 */

export const WRONG_CLUSTER_ADVICE =
  "To join that cluster, start with an empty data directory, and keep this one; to stay in this one, correct --join or --founders";

export interface Surroundings {
  /** The addresses of `--join`, of `--founders` and of known members. */
  readonly addresses: readonly string[];
  /** This node is the layout's only member. */
  readonly isAlone: boolean;
}

export class PeerRejections {
  readonly #reasons = new Map<string, string>();
  #isAccepted = false;

  /** A peer in this node's cluster has responded. Rejections are ignored from now until the next start. */
  accepted(): void {
    this.#isAccepted = true;
    this.#reasons.clear();
  }

  /** Records a permanent rejection: `url` does not lead to this node's cluster. */
  rejected(url: string, reason: string): void {
    if (!this.#isAccepted) this.#reasons.set(url, reason);
  }

  /**
   * Why clients should not be sent here, or null. A node with fellow members is unready only if all addresses rejected
   * it, so that one wrong address does not take it out of service while the others are down.
   */
  trouble({ addresses, isAlone }: Surroundings): string | null {
    const rejecting = addresses.filter((url) => this.#reasons.has(url));
    const [first] = rejecting;
    if (first === undefined || (!isAlone && rejecting.length < addresses.length)) return null;
    return this.#reasons.get(first) ?? null;
  }
}
