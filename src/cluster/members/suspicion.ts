/**
 * Decides which members this node considers down. That only routes requests; it never moves data. Indirect probes and
 * refutable suspicion are from SWIM (Das et al. 2002), local health awareness from Lifeguard (Dadgar et al. 2018).
 */

import type { NodeId } from "../../core/base/ids.ts";
import {
  type FailureDetector,
  OwnHealth,
  stallMs,
  suspicionTimeoutMs,
} from "../../core/layout/failure-detector.ts";
import { LogLimiter } from "../peers/auth/log-limiter.ts";
import { call } from "../peers/wire/control-message.ts";
import { PROBE } from "../peers/wire/probe-message.ts";
import { PROBE_HELPERS, PROBE_TIMEOUT_MS, SUSPICION_TICK_MS } from "./cluster-limits.ts";
import { compareLiveliness, type Liveliness, type MemberEntry } from "./member-entry.ts";
import { draw, type Member, type MemberParts, witnessesAmong } from "./member-list.ts";
import type { ProbeBudget } from "./probe-budget.ts";

export interface SuspicionParts extends MemberParts {
  readonly detector: FailureDetector;
  readonly budget: ProbeBudget;
  readonly self: NodeId;
  readonly own: () => MemberEntry;
  /** Whether the node was removed from the cluster permanently. */
  readonly isRemoved: (node: NodeId) => boolean;
}

/** A helper's result: the suspect is alive, the helper cannot reach it either, or the helper did not respond. */
type WitnessReport = "alive" | "not-reached" | "silent";

export class Suspicion {
  readonly #parts: SuspicionParts;
  readonly #health = new OwnHealth();
  readonly #probing = new Set<NodeId>();
  /** When each member was last probed, so that they take turns while the budget is short. */
  readonly #probedMs = new WeakMap<Member, number>();
  #dueMs = Number.POSITIVE_INFINITY;
  /** Counts stalls: a probe that overlapped one proves nothing. */
  #stalls = 0;
  /** An isolated node probes each peer again and again, for as long as the partition lasts. */
  readonly #isolationLog: LogLimiter;

  constructor(parts: SuspicionParts) {
    this.#parts = parts;
    this.#isolationLog = new LogLimiter(parts.env.clock);
  }

  get stalls(): number {
    return this.#stalls;
  }

  /** Probes overdue members and expires suspicions. Returns the delay until the next check. */
  tick(): number {
    const { env, members, detector, budget } = this.#parts;
    const nowMs = env.clock.monotonicMs();
    // First check whether this process itself was stalled.
    const ranMs = nowMs - (env.clock.skippedMs?.() ?? 0);
    const lateMs = stallMs(this.#dueMs, ranMs);
    if (lateMs > 0) this.#noteStall(lateMs, nowMs);
    this.#dueMs = ranMs + SUSPICION_TICK_MS;
    const overdue: Member[] = [];
    for (const member of members.others()) {
      const id = member.entry.id;
      if (member.state === "suspect" && nowMs >= member.suspectUntilMs) this.#declareDown(member);
      if (member.state !== "up" || this.#probing.has(id)) continue;
      if (detector.overdue(id, nowMs, this.#health.value)) overdue.push(member);
    }
    overdue.sort((a, b) => (this.#probedMs.get(a) ?? 0) - (this.#probedMs.get(b) ?? 0));
    budget.start(overdue, (member) => this.#probe(member));
    return SUSPICION_TICK_MS;
  }

  /**
   * This process was stalled, in a commit or elsewhere. It could receive nothing, so the time counts against no peer.
   */
  #noteStall(lateMs: number, nowMs: number): void {
    this.#stalls++;
    this.#parts.detector.shift(lateMs, nowMs);
    // Cap the extension: a suspicion that was only read after the stall must not gain the stall's length.
    const latestMs = nowMs + this.#suspicionMs();
    for (const member of this.#parts.members.others()) {
      member.suspectUntilMs = Math.min(member.suspectUntilMs + lateMs, latestMs);
    }
    this.#parts.env.logger.warn("process-stalled", { lateMs: Math.round(lateMs) });
  }

  /** A peer responded in this gossip round, so this node's own health improves. */
  goodRound(): void {
    this.#health.recover();
  }

  /** The members that this node suspects, for gossip. */
  accusations(): readonly MemberEntry[] {
    const accused: MemberEntry[] = [];
    for (const { state, entry } of this.#parts.members.others()) {
      if (state === "suspect") accused.push(entry);
    }
    return accused;
  }

  /**
   * Handles a peer's suspicion of `node` at heartbeat `at`. A higher counter known here refutes it. If this node is the
   * suspect, its next heartbeat does.
   */
  onAccusation(node: NodeId, at: Liveliness, nowMs: number): void {
    const member = this.#parts.members.get(node);
    if (member === undefined || member.state !== "up") return;
    if (compareLiveliness(member.entry, at) > 0) return;
    this.#suspect(member, nowMs);
  }

  /** Handles `probe`: returns the target's newest heartbeat and whether it is reachable now. */
  async respond(target: NodeId): Promise<Liveliness & { readonly isReached: boolean }> {
    const { self, own, members } = this.#parts;
    if (target === self) return { ...own(), isReached: true };
    const isReached = await this.#ping(target);
    const known = members.get(target);
    return { ...(known?.entry ?? { incarnation: 0, nonce: 0, counter: 0 }), isReached };
  }

  async #probe(member: Member): Promise<void> {
    const { env, members } = this.#parts;
    const { entry } = member;
    this.#probing.add(entry.id);
    this.#probedMs.set(member, env.clock.monotonicMs());
    const stallsBefore = this.#stalls;
    try {
      const helpers = this.#helpers(member);
      const asked = helpers.map((helper) => this.#ask(helper.entry.id, entry));
      const [reached, ...reports] = await Promise.all([this.#ping(entry.id), ...asked]);
      const nowMs = env.clock.monotonicMs();
      // A local stall may have lost the responses, or gossip may have brought a newer heartbeat meanwhile.
      if (this.#stalls !== stallsBefore || compareLiveliness(member.entry, entry) > 0) return;
      if (reached || reports.includes("alive")) {
        members.revive(member, nowMs);
      } else if (reports.length > 0 && !reports.includes("not-reached")) {
        this.#health.worsen();
        member.isUnanswered = true;
        this.#markOverdueUnanswered(nowMs);
        if (this.#isolationLog.allow(entry.id))
          env.logger.warn("nobody-answers-me", { about: entry.id, health: this.#health.value });
      } else if (member.state === "up") {
        this.#suspect(member, nowMs);
      }
    } finally {
      this.#probing.delete(entry.id);
    }
  }

  /** The budget may not allow a probe of each for minutes, and they would end like the one that nobody responded to. */
  #markOverdueUnanswered(nowMs: number): void {
    const { members, detector } = this.#parts;
    for (const member of members.others()) {
      if (detector.overdue(member.entry.id, nowMs, 0)) member.isUnanswered = true;
    }
  }

  /** Picks three random helpers, preferring those that are not overdue themselves. */
  #helpers(accused: Member): Member[] {
    const { env, members, detector, own } = this.#parts;
    const candidates = [...members.others()].filter(
      (member) => member !== accused && member.state !== "down",
    );
    const nowMs = env.clock.monotonicMs();
    const lively: Member[] = [];
    const suspect: Member[] = [];
    for (const member of witnessesAmong(candidates, own(), accused.entry)) {
      const overdue = member.state !== "up" || detector.overdue(member.entry.id, nowMs, 0);
      (overdue ? suspect : lively).push(member);
    }
    const helpers = draw(env, lively, PROBE_HELPERS);
    return [...helpers, ...draw(env, suspect, PROBE_HELPERS - helpers.length)];
  }

  async #ask(helper: NodeId, accused: MemberEntry): Promise<WitnessReport> {
    try {
      const options = { timeoutMs: 2 * PROBE_TIMEOUT_MS, queue: "direct" } as const;
      const response = await call(this.#parts.channel, helper, PROBE, accused.id, options);
      const higher = compareLiveliness(response, accused) > 0;
      return response.isReached || higher ? "alive" : "not-reached";
    } catch (error) {
      this.#parts.env.logger.debug("probe-failed", { node: helper, error: String(error) });
      return "silent";
    }
  }

  async #ping(node: NodeId): Promise<boolean> {
    try {
      const options = { timeoutMs: PROBE_TIMEOUT_MS, queue: "direct" } as const;
      await this.#parts.channel.send(node, PROBE, PROBE.request.encode(node), options);
      return true;
    } catch (error) {
      this.#parts.env.logger.debug("ping-failed", { node, error: String(error) });
      return false;
    }
  }

  #suspect(member: Member, nowMs: number): void {
    member.state = "suspect";
    const durationMs = this.#suspicionMs();
    member.suspectUntilMs = nowMs + durationMs;
    if (this.#isNews(member))
      this.#parts.env.logger.warn("member-suspected", { node: member.entry.id, durationMs });
  }

  #suspicionMs(): number {
    // The list excludes this node.
    return suspicionTimeoutMs(this.#parts.members.size + 1, this.#health.value);
  }

  #declareDown(member: Member): void {
    member.state = "down";
    if (this.#isNews(member)) this.#parts.env.logger.warn("member-down", { node: member.entry.id });
  }

  /** The address book and gossip still hold removed nodes, so each new process finds them down once more. */
  #isNews({ entry }: Member): boolean {
    return !this.#parts.isRemoved(entry.id);
  }
}
