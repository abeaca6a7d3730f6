/**
 * Raises the cluster version once every member that is not lost has itself reported a release that has it.
 *
 * The proposal succeeds exactly the layout whose members were asked, so a node that joins meanwhile makes it fail. A
 * member that goes back to the previous release after its response is not waited for: the version gate refuses it.
 */
import type { NodeId } from "../../core/base/ids.ts";
import {
  CLUSTER_VERSION,
  clusterVersionIn,
  clusterVersionOf,
} from "../../core/layout/cluster-version.ts";
import { membersNotLost } from "../../core/layout/machine-checks.ts";
import { DECISION_TIMEOUT_MS, ORPHAN_MS } from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { releaseOf } from "../members/version-gate.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import type { Uses } from "./consensus-parts.ts";
import type { AdoptedLayout } from "./layout-store.ts";
import { unchanged } from "./version-finisher.ts";

export interface RaiserParts
  extends Uses<"env" | "self" | "layouts" | "members" | "proposer" | "decisions"> {
  readonly own: () => MemberEntry;
  /** Exchanges gossip with one member, which updates its entry. @throws PeerError */
  readonly askMember: (node: NodeId) => Promise<unknown>;
}

export class ClusterVersionRaiser {
  readonly #parts: RaiserParts;
  /** When this node tries next. Null while gossip shows a member that is not upgraded, or not up. */
  #dueMs: number | null = null;

  constructor(parts: RaiserParts) {
    this.#parts = parts;
  }

  /** The first voter tries at once. Each later one waits longer, in case the earlier ones cannot reach a member. */
  async step(current: AdoptedLayout): Promise<void> {
    const { env, self } = this.#parts;
    const { document } = current;
    const position = document.voters.indexOf(self);
    // A cluster that is still forming may wait for founders of the previous release.
    const mayRise = document.formed && clusterVersionIn(document) < CLUSTER_VERSION;
    const members = mayRise ? membersNotLost(document).map(({ id }) => id) : [];
    if (!mayRise || position < 0 || !members.every((node) => this.#isUpgraded(node))) {
      this.#dueMs = null;
      return;
    }
    this.#dueMs ??= env.clock.monotonicMs() + position * ORPHAN_MS;
    if (env.clock.monotonicMs() < this.#dueMs) return;
    const confirmed = await Promise.all(members.map((node) => this.#confirms(node)));
    if (!confirmed.includes(false)) await this.#raise(current);
    this.#dueMs = env.clock.monotonicMs() + ORPHAN_MS;
  }

  #isUpgraded(node: NodeId): boolean {
    const { self, members, own } = this.#parts;
    const member = node === self ? { entry: own(), state: "up" } : members.get(node);
    return member?.state === "up" && clusterVersionOf(releaseOf(member.entry)) >= CLUSTER_VERSION;
  }

  /** Gossip may still tell of a process that has since been replaced by one of the previous release. */
  async #confirms(node: NodeId): Promise<boolean> {
    try {
      if (node !== this.#parts.self) await this.#parts.askMember(node);
      return this.#isUpgraded(node);
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      return false;
    }
  }

  #raise(asked: AdoptedLayout): Promise<void> {
    const { env, layouts, proposer, decisions } = this.#parts;
    return decisions.run(async () => {
      if (layouts.current() !== asked) return;
      const next = { ...unchanged(asked), clusterVersion: CLUSTER_VERSION };
      const decision = await proposer.decide(next, env.clock.monotonicMs() + DECISION_TIMEOUT_MS);
      if (decision === "chosen")
        env.logger.info("cluster-version-raised", { clusterVersion: CLUSTER_VERSION });
    });
  }
}
