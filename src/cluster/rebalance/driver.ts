/**
 * Moves the layout towards its target, round by round. The first live voter drives, and the others take over if it does
 * not. core/rebalance/next-step.ts decides each step.
 */

import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { isSameSet } from "../../core/layout/shard-owners.ts";
import {
  nextStepInSteps,
  type RebalanceAct,
  type RebalanceStep,
  type StepInput,
} from "../../core/rebalance/next-step.ts";
import { forecast } from "../../core/rebalance/plan.ts";
import { inTurns } from "../../env/worker.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import type { AdoptedLayout } from "../layout/layout-store.ts";
import {
  DECISION_TIMEOUT_MS,
  MEMBERSHIP_TICK_MS,
  ORPHAN_MS,
  REBALANCE_ROUND_SHARDS_MAX,
  REBALANCE_SETTLED_MS,
  REBALANCE_TICK_MS,
} from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { LogLimiter } from "../peers/auth/log-limiter.ts";
import { prepareTarget, roundShards } from "./forecast.ts";
import type { RebalanceMonitor } from "./monitor.ts";
import { syncForRegrouping } from "./regrouping.ts";
import type { RebalanceReports } from "./report.ts";
import type { RebalanceTracker } from "./tracker.ts";
import { obstacle, type RebalanceWorker } from "./work.ts";

export interface RebalanceDriverParts
  extends Uses<"env" | "self" | "layouts" | "members" | "proposer" | "decisions" | "takeSettings"> {
  readonly monitor: RebalanceMonitor;
  readonly tracker: RebalanceTracker;
  readonly worker: RebalanceWorker;
  readonly own: () => MemberEntry;
  readonly roundShardsMax: number | undefined;
}

export class RebalanceDriver {
  readonly #parts: RebalanceDriverParts;
  readonly #logLimiter: LogLimiter;
  /** The version under which a step was due at the last poll. */
  #dueUnder = 0;
  #lastAct: RebalanceAct | null = null;

  constructor(parts: RebalanceDriverParts) {
    this.#parts = parts;
    this.#logLimiter = new LogLimiter(parts.env.clock);
  }

  /** The last step that this node got decided. */
  get lastAct(): RebalanceAct | null {
    return this.#lastAct;
  }

  /** Polls the members and takes the step that is due. Returns the delay until the next poll, in ms. */
  async step(): Promise<number> {
    const { env, layouts, monitor, tracker } = this.#parts;
    const current = layouts.current();
    if (current === undefined) return REBALANCE_TICK_MS;
    const { change, regrouping } = current.document;
    if (change === null && regrouping === undefined) return REBALANCE_TICK_MS;
    const position = this.#rank(current);
    if (position < 0) return REBALANCE_TICK_MS;
    await prepareTarget(env.clock, current.document);
    const reports = await monitor.poll(current.document.members.map(({ id }) => id));
    const due = await this.next(current, monitor.facts(current.document, reports));
    if (layouts.current() !== current) return MEMBERSHIP_TICK_MS;
    const { entryOf } = this.#roundInput();
    tracker.track({ document: current.document, reports, step: due, entryOf });
    if (due.status !== "next") {
      this.#dueUnder = 0;
      if (due.status === "settled") return REBALANCE_SETTLED_MS;
      return position === 0 ? REBALANCE_TICK_MS : position * ORPHAN_MS;
    }
    const { version } = current.document;
    // An earlier voter may be proposing this step right now.
    if (position > 0 && this.#dueUnder !== version) {
      this.#dueUnder = version;
      return position * ORPHAN_MS;
    }
    const areSettingsSafe =
      due.act === "regrouped"
        ? await syncForRegrouping(current.document, reports, (node) => this.#syncSettings(node))
        : await this.#passOnSettings(current.document, due.document, reports);
    if (!areSettingsSafe) return REBALANCE_TICK_MS;
    await this.#decide(current, due);
    return MEMBERSHIP_TICK_MS;
  }

  next(current: AdoptedLayout, factsOf: StepInput["factsOf"]): Promise<RebalanceStep> {
    const { document, hash: parentHash } = current;
    const isInRound = document.change?.round != null;
    const shardsMax = isInRound ? 0 : roundShards(forecast(document), this.#roundInput());
    return inTurns(
      this.#parts.env.clock,
      nextStepInSteps({ current: document, parentHash, factsOf, shardsMax }),
    );
  }

  #roundInput(): Parameters<typeof roundShards>[1] {
    const { self, own, members, worker, roundShardsMax = REBALANCE_ROUND_SHARDS_MAX } = this.#parts;
    const entryOf = (node: NodeId) => (node === self ? own() : members.get(node)?.entry);
    return { roundShardsMax, copyRate: worker.copyRate(), entryOf };
  }

  /** This node's rank among the live voters, from 0; -1 if it is not a voter. */
  #rank({ document }: AdoptedLayout): number {
    const { self, members } = this.#parts;
    const able = document.voters.filter((id) => id === self || members.get(id)?.state === "up");
    return able.indexOf(self);
  }

  /**
   * Syncs settings and access tokens with new voters and departing members; false on failure. They belong to no shard
   * and spread by gossip. A small cluster rebalances faster than that, and could lose them with their last holder.
   */
  async #passOnSettings(
    present: LayoutDocument,
    next: LayoutDocument,
    reports: RebalanceReports,
  ): Promise<boolean> {
    const { self } = this.#parts;
    const staying = new Set(next.members.map(({ id }) => id));
    const going = present.members
      .map(({ id }) => id)
      .filter((id) => !staying.has(id) && reports.get(id) != null);
    // Contact the remaining voters too. A report may be stale after waiting for slower ones, and a node that has died
    // since must not become the only voter.
    const chosen = isSameSet(next.voters, present.voters)
      ? []
      : next.voters.filter((id) => id !== self && reports.get(id) != null);
    const synced = await Promise.all([...going, ...chosen].map((node) => this.#syncSettings(node)));
    return synced.every(Boolean);
  }

  async #syncSettings(node: NodeId): Promise<boolean> {
    const { env, self, takeSettings, tracker } = this.#parts;
    if (node === self) return true;
    try {
      await takeSettings(node);
      return true;
    } catch (error) {
      tracker.stepFailed([obstacle("settings", node, String(error))]);
      if (this.#logLimiter.allow(node))
        env.logger.warn("settings-not-passed-on", { node, error: String(error) });
      return false;
    }
  }

  async #decide(
    current: AdoptedLayout,
    { act, document }: Extract<RebalanceStep, { status: "next" }>,
  ): Promise<void> {
    const { env, layouts, proposer, decisions, tracker } = this.#parts;
    await decisions.run(async () => {
      if (layouts.current() !== current) return;
      const deadlineMs = env.clock.monotonicMs() + DECISION_TIMEOUT_MS;
      const decision = await proposer.decide(document, deadlineMs);
      if (decision === "chosen") this.#lastAct = act;
      if (decision === "unavailable") {
        tracker.stepFailed([obstacle("no-majority", null, proposer.whyUnavailable())]);
      }
      env.logger.info("ring-step", { act, version: document.version, decision });
    });
  }
}
