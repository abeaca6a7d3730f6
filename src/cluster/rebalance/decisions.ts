/** Gets the voters to decide operators' orders. A node that is not a voter forwards the order to one. */

import { bytesToHex } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import type { MembersChange } from "../../core/layout/layout-rules.ts";
import { type LostShard, lostShards, writtenOff } from "../../core/rebalance/lost-shards.ts";
import { isAtRest } from "../../core/rebalance/plan.ts";
import { stoppedRebalance } from "../../core/rebalance/round-steps.ts";
import { type TargetLayout, withTargetLayout } from "../../core/rebalance/target-layout.ts";
import { inTurns } from "../../env/worker.ts";
import { askVoters, unavailable } from "../layout/ask-voters.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import { encodeLayout } from "../layout/layout-codec.ts";
import type { AdoptedLayout } from "../layout/layout-store.ts";
import type { Newcomers } from "../layout/newcomers.ts";
import { DECISION_TIMEOUT_MS } from "../members/cluster-limits.ts";
import type { MessageContext } from "../peers/wire/peer-channel.ts";
import type { OrderOutcome, OrderRefusal } from "./control.ts";
import { prepareTarget } from "./forecast.ts";
import type { LayoutNotice } from "./layout-notice.ts";
import {
  REASON_CHARACTERS_MAX,
  type RebalanceProposal,
  RING,
  VERDICT,
  type Verdict,
} from "./proposal.ts";

export interface RebalanceDecisionsParts
  extends Uses<
    "env" | "channel" | "self" | "layouts" | "members" | "proposer" | "decisions" | "adoptLayout"
  > {
  readonly newcomers: Newcomers;
  readonly notice: LayoutNotice;
}

const SHARDS_NAMED_MAX = 100;
/** Enough of a SHA-256 to tell two plans apart. */
const PLAN_ID_BYTES = 8;

export class RebalanceDecisions {
  readonly #parts: RebalanceDecisionsParts;

  constructor(parts: RebalanceDecisionsParts) {
    this.#parts = parts;
  }

  /**
   * Resolves when this node has adopted the resulting layout. The timeout counts from `startMs`, the order's arrival.
   */
  propose(proposal: RebalanceProposal, startMs: number): Promise<OrderOutcome> {
    const deadlineMs = startMs + DECISION_TIMEOUT_MS;
    return askVoters(this.#parts, {
      deadlineMs,
      decide: () => this.#decide(proposal, deadlineMs),
      ask: (voter, timeoutMs) => this.#forward(voter, proposal, timeoutMs),
    });
  }

  /** Handles a `ring` proposal. @throws PeerError */
  async respond(proposal: RebalanceProposal, context: MessageContext): Promise<Verdict> {
    const { env, layouts } = this.#parts;
    const timeoutMs = Math.min(context.timeoutMs, DECISION_TIMEOUT_MS);
    const outcome = await this.#decide(proposal, env.clock.monotonicMs() + timeoutMs);
    const reason = "reason" in outcome ? outcome.reason.slice(0, REASON_CHARACTERS_MAX) : "";
    return { status: outcome.status, reason, layout: layouts.current()?.encoded ?? null };
  }

  /**
   * Confirms an `unchanged` refusal with the voters, because this node may be behind: the rebalance may have been
   * stopped since. Null if there was a newer layout, which this node has now adopted.
   */
  async confirmed(
    current: AdoptedLayout,
    refusal: OrderRefusal,
    deadlineMs: number,
  ): Promise<OrderRefusal | null> {
    if (refusal.status !== "unchanged") return refusal;
    const { proposer } = this.#parts;
    const decision = await proposer.confirm(current, deadlineMs);
    if (decision === "unavailable") return unavailable(proposer.whyUnavailable());
    return decision === "chosen" ? refusal : null;
  }

  /** The next document for this target layout, or why there is none. */
  async planned(
    { document, hash }: AdoptedLayout,
    targetLayout: TargetLayout,
  ): Promise<MembersChange | OrderRefusal> {
    const joiners = (targetLayout.members ?? []).map(({ id }) => id);
    const obstacle = this.#parts.newcomers.obstacle(document, joiners);
    if (obstacle !== null) return invalid(obstacle);
    const next = withTargetLayout(document, { ...targetLayout, resumes: true }, hash);
    const shards = next.status === "next" ? lostShards(next.document) : [];
    if (next.status !== "next" || shards.length === 0) return next;
    if (targetLayout.acceptsLoss !== true) return invalid(lossOf(shards));
    return {
      status: "next",
      document: await inTurns(this.#parts.env.clock, writtenOff(next.document)),
    };
  }

  /** Hashes the current and target placement in `next`, a result of `planned`. Ignores namespace changes. */
  planId(next: LayoutDocument): string {
    const change = next.change === null ? null : { ...next.change, moved: 0 };
    const placement = {
      ...next,
      version: 0,
      parent: "",
      namespaces: [],
      nextNamespaceId: 0,
      deletions: undefined,
      change,
      // These change by themselves, and have no effect on placement.
      relabelling: undefined,
      regrouping: undefined,
      clusterVersion: undefined,
    };
    const digest = this.#parts.env.crypto.sha256(encodeLayout(placement));
    return bytesToHex(digest.subarray(0, PLAN_ID_BYTES));
  }

  async #forward(
    voter: NodeId,
    proposal: RebalanceProposal,
    timeoutMs: number,
  ): Promise<OrderOutcome> {
    const { channel, layouts, adoptLayout } = this.#parts;
    const options = { timeoutMs, queue: "direct" } as const;
    const response = await channel.send(voter, RING, RING.request.encode(proposal), options);
    const { status, reason, layout } = VERDICT.decode(response);
    if (layout !== null) await adoptLayout(voter, layout);
    if (status === "ordered") return { status, layoutVersion: layouts.version };
    return { status, reason };
  }

  #decide(proposal: RebalanceProposal, deadlineMs: number): Promise<OrderOutcome> {
    const { env, layouts, proposer, decisions } = this.#parts;
    return decisions.run(async () => {
      for (;;) {
        const current = layouts.current();
        if (current === undefined) return unavailable("This node has no layout yet");
        const next = await this.#next(current, proposal);
        if (layouts.current() !== current) continue;
        if (!("document" in next)) {
          const refusal = await this.confirmed(current, next, deadlineMs);
          if (refusal !== null) return refusal;
          continue;
        }
        const obstacle = await this.#parts.notice.send(current, next.document);
        if (obstacle !== null) return unavailable(obstacle);
        const decision = await proposer.decide(next.document, deadlineMs);
        env.logger.info("ring-ordered", { act: proposal.act, decision });
        if (decision === "chosen") {
          return { status: "ordered", layoutVersion: next.document.version };
        }
        if (decision === "unavailable") {
          return unavailable(`${proposer.whyUnavailable()}. ${WITHOUT_VOTERS}`);
        }
      }
    });
  }

  async #next(
    current: AdoptedLayout,
    proposal: RebalanceProposal,
  ): Promise<OrderRefusal | { readonly document: LayoutDocument }> {
    if (proposal.act === "stop") {
      // During a round, `isAtRest` needs no target.
      if (current.document.change?.round === null)
        await prepareTarget(this.#parts.env.clock, current.document);
      if (isAtRest(current.document)) {
        return { status: "unchanged", reason: "No rebalance is running: there is nothing to stop" };
      }
      return { document: stoppedRebalance(current.document, current.hash) };
    }
    const { targetLayout, planId } = proposal;
    const next = await this.planned(current, targetLayout);
    if (next.status === "unchanged") return { status: "unchanged", reason: ALL_DONE };
    if (next.status !== "next") return next;
    if (planId !== null && this.planId(next.document) !== planId) {
      const reason = "The cluster has changed since this was planned: plan again";
      return { status: "moved-on", reason };
    }
    return { document: next.document };
  }
}

function lossOf(shards: readonly LostShard[]): string {
  const names = shards
    .slice(0, SHARDS_NAMED_MAX)
    .map((shard) => `${shard.policy}/${shard.partition}`);
  const more = shards.length > names.length ? ", ..." : "";
  return (
    `Too many owners of ${counted(shards.length, "shard")} are lost: writes that only they acknowledged would be gone. ` +
    `Bring one back, or accept the loss. The shards, by policy and partition: ${names.join(", ")}${more}`
  );
}

const WITHOUT_VOTERS =
  "Start those that are down. If most of them will never return: gyre cluster force";

export const ALL_DONE =
  "Nothing to change: members, weights, zones, regions and copies are already as requested";

export function invalid(reason: string): OrderRefusal {
  return { status: "invalid", reason };
}
