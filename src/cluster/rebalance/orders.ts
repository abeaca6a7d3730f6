/** Executes operators' rebalance requests, on any node. */

import type { NodeId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { forcedLayout } from "../../core/rebalance/forced-layout.ts";
import type { TargetLayout } from "../../core/rebalance/target-layout.ts";
import type { NamedNode } from "../../core/text/node-names.ts";
import { inTurns } from "../../env/worker.ts";
import { unavailable } from "../layout/ask-voters.ts";
import type { JoinAdmission } from "../layout/join-admission.ts";
import type { AdoptedLayout } from "../layout/layout-store.ts";
import {
  DECISION_TIMEOUT_MS,
  REBALANCE_ROUND_SHARDS_MAX,
  VOTER_REQUEST,
} from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { call } from "../peers/wire/control-message.ts";
import type {
  CopyRateOutcome,
  OrderOutcome,
  OrderRefusal,
  PlanOutcome,
  RebalanceControl,
  RebalanceOrder,
  RebalancePlan,
  RebalanceView,
} from "./control.ts";
import { ALL_DONE, invalid, type RebalanceDecisions } from "./decisions.ts";
import type { RebalanceDriver } from "./driver.ts";
import { bringsFirstLabels, withoutLabels } from "./first-labels.ts";
import { crowded, planOf, prepareTarget } from "./forecast.ts";
import type { RebalanceMonitor, RebalanceMonitorParts } from "./monitor.ts";
import { targetLayoutOf } from "./order-target.ts";
import { RING } from "./proposal.ts";
import type { RebalanceReports } from "./report.ts";
import { viewRebalance } from "./view.ts";

export interface RebalanceOrdersParts extends RebalanceMonitorParts {
  readonly admission: JoinAdmission;
  readonly decided: RebalanceDecisions;
  readonly monitor: RebalanceMonitor;
  readonly driver: RebalanceDriver;
  readonly own: () => MemberEntry;
  /** As in ProposerParts. */
  readonly announce: (adopted: AdoptedLayout) => void;
  readonly roundShardsMax: number | undefined;
}

interface OrderedTarget {
  readonly targetLayout: TargetLayout;
  /** Why the labels that the nodes run with were left out. Null if none were. */
  readonly labelsWait: string | null;
}

export class RebalanceOrders implements RebalanceControl {
  readonly #parts: RebalanceOrdersParts;

  constructor(parts: RebalanceOrdersParts) {
    this.#parts = parts;
  }

  /** @throws Error while this node has no usable layout. */
  async view(): Promise<RebalanceView> {
    const { env, layouts, monitor, driver, admission, worker, tracker } = this.#parts;
    const current = layouts.current();
    if (current === undefined) throw new Error(NO_LAYOUT);
    const { document } = current;
    // Of the same instant as the layout. A node that is admitted during the poll would be in neither.
    const waiting = admission.waiting(current);
    await prepareTarget(env.clock, document);
    const reports = await monitor.poll(document.members.map(({ id }) => id));
    const step = await driver.next(current, monitor.facts(document, reports));
    const poll = { document, reports, step, entryOf: (node: NodeId) => this.#entryOf(node) };
    return viewRebalance({
      ...poll,
      ...tracker.track(poll),
      lastAct: driver.lastAct,
      waiting,
      copyRate: worker.copyRate(),
    });
  }

  departed(): readonly NamedNode[] {
    return (this.#parts.layouts.current()?.document.removed ?? []).map((id) => {
      const { url = "", peerUrl = "", machine, ownUrl } = this.#entryOf(id) ?? {};
      return { id, url, peerUrl, machine, ownUrl };
    });
  }

  async plan(order: RebalanceOrder): Promise<PlanOutcome> {
    const { env, layouts, decided } = this.#parts;
    const current = layouts.current();
    if (current === undefined) return unavailable(NO_LAYOUT);
    const target = await this.#targetOf(order, current.document);
    if ("status" in target) return target;
    const { targetLayout, labelsWait } = target;
    const next = await decided.planned(current, targetLayout);
    if (next.status === "unchanged" && labelsWait !== null) return unavailable(labelsWait);
    if (next.status === "unchanged") {
      const deadlineMs = env.clock.monotonicMs() + DECISION_TIMEOUT_MS;
      const refusal = { status: "unchanged", reason: ALL_DONE } as const;
      return (await decided.confirmed(current, refusal, deadlineMs)) ?? this.plan(order);
    }
    if (next.status !== "next") return next;
    const { plan, full } = await this.#planFor(current, next.document, labelsWait);
    // Departures and policy changes can wait for free space. A lost node's shards cannot, so those only warn.
    const mayWait = order.leave.length > 0 || plan.policies.length > 0;
    if (mayWait && full !== undefined)
      return invalid(`${full}: add a node first, or free space there`);
    return { status: "planned", plan };
  }

  /** `full` describes a disk that has too little free space for the plan. */
  async #planFor(
    current: AdoptedLayout,
    next: LayoutDocument,
    labelsWait: string | null,
  ): Promise<{ plan: RebalancePlan; full: string | undefined }> {
    const { env, decided, monitor, worker } = this.#parts;
    const { roundShardsMax = REBALANCE_ROUND_SHARDS_MAX } = this.#parts;
    await prepareTarget(env.clock, next);
    const reports = await monitor.poll(next.members.map(({ id }) => id));
    const freeBytesOf = (node: NodeId): number => reports.get(node)?.freeBytes ?? 0;
    const entryOf = (node: NodeId) => this.#entryOf(node);
    const plan = planOf({
      id: decided.planId(next),
      current: current.document,
      next,
      roundShardsMax,
      copyRate: worker.copyRate(),
      entryOf,
      freeBytesOf,
      labelsWait,
    });
    return { plan, full: crowded(plan.members, { freeBytesOf, entryOf })[0] };
  }

  async order(order: RebalanceOrder, planId: string | null): Promise<OrderOutcome> {
    const { env, layouts, decided } = this.#parts;
    const startMs = env.clock.monotonicMs();
    const current = layouts.current();
    if (current === undefined) return unavailable(NO_LAYOUT);
    const target = await this.#targetOf(order, current.document);
    if ("status" in target) return target;
    const { targetLayout, labelsWait } = target;
    const outcome = await decided.propose({ act: "wish", targetLayout, planId }, startMs);
    return outcome.status === "unchanged" && labelsWait !== null
      ? unavailable(labelsWait)
      : outcome;
  }

  /** For a target that a node has derived from `current`. It is refused if the members have changed since. */
  async propose(current: AdoptedLayout, targetLayout: TargetLayout): Promise<OrderOutcome> {
    const { env, decided } = this.#parts;
    const next = await decided.planned(current, targetLayout);
    if (next.status === "unchanged") return { status: "unchanged", reason: ALL_DONE };
    if (next.status !== "next") return next;
    const { plan, full } = await this.#planFor(current, next.document, null);
    if (full !== undefined) return unavailable(`${full}: free space there`);
    return decided.propose({ act: "wish", targetLayout, planId: plan.id }, env.clock.monotonicMs());
  }

  abort(): Promise<OrderOutcome> {
    const { env, decided } = this.#parts;
    return decided.propose({ act: "stop" }, env.clock.monotonicMs());
  }

  async force(lost: readonly NodeId[]): Promise<OrderOutcome> {
    const { env, layouts, monitor, announce } = this.#parts;
    const current = layouts.current();
    if (current === undefined) {
      return unavailable(`${NO_LAYOUT}: force it at a node that has one, and its data`);
    }
    const { document, hash } = current;
    const alive = await monitor.alive(lost);
    if (alive.size > 0)
      return invalid(`These nodes are up, and not lost: ${[...alive].join(", ")}`);
    const reports = await monitor.poll(document.members.map(({ id }) => id));
    const obstacle = layouts.reuniting ? reunionObstacle(current.active, reports, lost) : null;
    if (obstacle !== null) return obstacle;
    // Overriding it could undo what is permanent, such as the transactions of a namespace whose rows hold intents.
    if (isBehindAny(document, reports)) {
      const holder = layouts.reuniting ? "Another member's backup" : "Another member";
      return unavailable(`${holder} has a newer layout: try again`);
    }
    const mayVote = (node: NodeId): boolean => reports.get(node)?.mayVote === true;
    if (document.voters.filter(mayVote).length >= majorityOf(document.voters.length)) {
      return invalid("A majority of the voters responds: order the change without force");
    }
    // Restored nodes abstain only until they have heard from all members that are not lost.
    const willVote = layouts.reuniting ? (node: NodeId) => hasLayout(reports, node) : mayVote;
    const nonce = env.random.below(2 ** 16);
    const steps = forcedLayout({
      current: document,
      parentHash: hash,
      lost,
      mayVote: willVote,
      nonce,
    });
    const forced = await inTurns(env.clock, steps);
    if (forced.status !== "next") return invalid("reason" in forced ? forced.reason : ALL_DONE);
    if (layouts.current() !== current || !layouts.adopt(forced.document)) {
      return { status: "moved-on", reason: "The layout has changed meanwhile" };
    }
    const { version, generation, voters } = forced.document;
    env.logger.warn("layout-forced", { version, generation, electors: voters.join(" ") });
    const adopted = layouts.current();
    if (adopted !== undefined) announce(adopted);
    return { status: "ordered", layoutVersion: version };
  }

  async setCopyRate(bytesPerSecond: number): Promise<CopyRateOutcome> {
    const { layouts, worker, channel, self, members, admission } = this.#parts;
    const current = layouts.current();
    if (current === undefined) return unavailable(NO_LAYOUT);
    worker.setCopyRate(bytesPerSecond);
    const others = current.document.members
      .filter(({ id, role }) => id !== self && role === "storage")
      .map(({ id }) => id);
    // A member that is down is not asked: a restart resets the rate to the node's own option anyway.
    const up = others.filter((id) => members.get(id)?.state !== "down");
    // A node that joins does the copying, so it needs the rate before it is admitted. One that does not respond is no
    // reason to fail: it may have been stopped, and it is not admitted while it is out of reach.
    const waiting = admission
      .waiting(current)
      .filter(({ entry }) => entry.role === "storage")
      .map(({ entry }) => entry.id);
    const asked = [...up, ...waiting];
    const request = { act: "copyRate", bytesPerSecond } as const;
    const responses = await Promise.allSettled(
      asked.map((id) => call(channel, id, RING, request, VOTER_REQUEST)),
    );
    const reached = new Set(asked.filter((_, i) => responses[i]?.status === "fulfilled"));
    const silent = up.filter((id) => !reached.has(id));
    if (silent.length > 0)
      return unavailable(`These nodes did not respond and keep their rate: ${silent.join(", ")}`);
    const missed = [...others, ...waiting]
      .filter((id) => !reached.has(id))
      .map((id) => {
        const { url = "", peerUrl = "" } = members.get(id)?.entry ?? {};
        return { id, url, peerUrl };
      });
    return { status: "ordered", layoutVersion: layouts.version, missed };
  }

  /** Only an order that applies the members' options sets the first labels. Any other goes on without them. */
  async #targetOf(
    order: RebalanceOrder,
    document: LayoutDocument,
  ): Promise<OrderedTarget | OrderRefusal> {
    const wanted = await this.#targetLayoutOf(order, document);
    if ("status" in wanted) return wanted;
    if (order.takeIn || !bringsFirstLabels(document, wanted))
      return { targetLayout: wanted, labelsWait: null };
    const labelsWait = "The cluster has none yet: apply them with gyre cluster plan";
    return { targetLayout: withoutLabels(wanted), labelsWait };
  }

  async #targetLayoutOf(
    order: RebalanceOrder,
    document: LayoutDocument,
  ): Promise<ReturnType<typeof targetLayoutOf>> {
    const { admission, monitor } = this.#parts;
    const admits = order.takeIn || order.replace.length > 0;
    const [alive, newcomers] = await Promise.all([
      monitor.reachable(document.members.map(({ id }) => id)),
      admits ? admission.joiners(document) : [],
    ]);
    return targetLayoutOf(order, {
      document,
      newcomers,
      entryOf: (node) => this.#entryOf(node),
      isUp: (node) => alive.has(node),
    });
  }

  #entryOf(node: NodeId): MemberEntry | undefined {
    const { self, own, members } = this.#parts;
    return node === self ? own() : members.get(node)?.entry;
  }
}

const NO_LAYOUT = "This node has no usable layout yet";

function hasLayout(reports: RebalanceReports, node: NodeId): boolean {
  return (reports.get(node)?.version ?? 0) > 0;
}

/**
 * A restored cluster forces a layout to give up the members that have no backup. It overrides all other layouts, so
 * every remaining storage member must confirm that it has no newer one.
 */
function reunionObstacle(
  layout: ActiveLayout,
  reports: RebalanceReports,
  lost: readonly NodeId[],
): OrderRefusal | null {
  const { members } = layout.document;
  const remaining = members
    .filter(({ id, role }) => role === "storage" && !lost.includes(id) && !layout.lost.has(id))
    .map(({ id }) => id);
  const silent = remaining.filter((id) => reports.get(id) == null);
  if (silent.length > 0) {
    return invalid(
      `These members of the restored cluster do not respond: ${silent.join(", ")}. Start them, or name them too if they have no backup`,
    );
  }
  return null;
}

function isBehindAny({ generation, version }: LayoutDocument, reports: RebalanceReports): boolean {
  return [...reports.values()].some(
    (report) =>
      report !== null &&
      (report.generation === generation
        ? report.version > version
        : report.generation > generation),
  );
}
