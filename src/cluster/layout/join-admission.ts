/**
 * Admits nodes that ask to join. In an empty cluster they get their shards at once, after a freeze (freezer.ts). In a
 * cluster with data they are added to the target layout, and a rebalance copies their shards.
 */

import type { NodeId } from "../../core/base/ids.ts";
import { MEMBERS_MAX } from "../../core/base/limits.ts";
import { own } from "../../core/base/own.ts";
import type { LayoutDocument, LayoutMember } from "../../core/layout/layout.ts";
import { type MembersChange, withMembersInSteps } from "../../core/layout/layout-rules.ts";
import { withMachinePhases } from "../../core/layout/machine-changes.ts";
import { hasMachines, withoutLabel } from "../../core/layout/machines.ts";
import { isSameSet } from "../../core/layout/shard-owners.ts";
import { countTowardsExpect } from "../../core/layout/stripes.ts";
import { withTargetLayout } from "../../core/rebalance/target-layout.ts";
import { inTurns } from "../../env/worker.ts";
import {
  DECISION_TIMEOUT_MS,
  JOIN_GATHER_MS,
  JOIN_PAUSE_MS,
  JOIN_PAUSES_MAX,
  JOIN_QUIET_MS,
  JOINER_FRESH_MS,
  ORPHAN_MS,
  REACH_PROBE_MS,
  REFUSED_FRESH_MS,
} from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import type { Uses } from "./consensus-parts.ts";
import type { Freezer } from "./freezer.ts";
import { takesLabels } from "./join-labels.ts";
import { type Absence, majorityObstacle, storageObstacle } from "./join-obstacles.ts";
import { type JoinTerms, joinTerms } from "./join-terms.ts";
import { layoutMember } from "./known-members.ts";
import type { AdoptedLayout } from "./layout-store.ts";
import { reportedState } from "./member-status.ts";
import { type Newcomers, versionObstacle } from "./newcomers.ts";
import { resizedMembers } from "./supervised-joins.ts";

export const WAITS_FOR_MORE =
  "The cluster holds data, which every change copies, so it waits for more nodes to join together";
const REPLACES = "It takes over the shards of the member that its --replace names";
const REUNITING =
  "The cluster was restored, and waits for all of its members. Start them, or give up one that has no backup: gyre cluster force NODE";
const JOINS_UNLABELLED =
  "nodes join without their machine labels, because the cluster has none yet. Apply them with gyre cluster plan";
const TOO_MANY = `A cluster has at most ${MEMBERS_MAX} members. Stop some of the new nodes, or remove members first`;

export interface JoinAdmissionParts
  extends Uses<"env" | "self" | "layouts" | "members" | "reachability" | "proposer" | "decisions"> {
  readonly freezer: Freezer;
  readonly newcomers: Newcomers;
  readonly own: () => MemberEntry;
  readonly joinPauseMs: number | undefined;
  /** Notifies the members of newcomers before the decision. Returns an obstacle or null (see LayoutNotice). */
  readonly sendNotice: (current: AdoptedLayout, next: LayoutDocument) => Promise<string | null>;
}

/** A node that asks to join. */
export interface Waiting {
  readonly entry: MemberEntry;
  /** Time until the cluster admits it automatically; null if it will not. */
  readonly takenInMs: number | null;
  readonly reason: string;
  /** This node will admit it, has reached it, and has since heard from the members that must take part. */
  readonly isCleared: boolean;
}

export class JoinAdmission {
  readonly #parts: JoinAdmissionParts;
  #asking = "";
  /** When the set of joiners last changed. */
  #askingSinceMs = 0;
  /** When the first of them asked. */
  #firstAskedMs = 0;
  /** Why the last attempt to admit them failed. */
  #obstacle: string | null = null;
  /** Those of them that have responded during the pause, and when. */
  readonly #reachedAtMs = new Map<NodeId, number>();
  #probeAtMs = 0;
  /** Since when each node that asks to join has been seen waiting for the rest of its machine. */
  #gatheringSinceMs = new Map<NodeId, number>();

  constructor(parts: JoinAdmissionParts) {
    this.#parts = parts;
  }

  /** Admits the nodes whose wait is over. False if there are none to wait for. REQUIRES: this is a storage member. */
  async step(current: AdoptedLayout): Promise<boolean> {
    const joiners = this.#automatic(current);
    const ids = joiners.map((entry) => entry.id);
    const asking = ids.sort().join();
    const nowMs = this.#parts.env.clock.monotonicMs();
    if (asking !== this.#asking) {
      if (this.#asking === "") this.#firstAskedMs = nowMs;
      this.#asking = asking;
      this.#obstacle = null;
      this.#reachedAtMs.clear();
      this.#askingSinceMs = nowMs;
    }
    if (joiners.length === 0) {
      await this.#resize(current);
      return false;
    }
    const leftMs = this.#dueMs(current, joiners) - nowMs;
    if (leftMs > JOIN_QUIET_MS && this.#position(current.document) === 0)
      await this.#probe(joiners);
    if (leftMs > 0) return true;
    const reached = await this.#reached(joiners);
    if (reached.length === 0) return true;
    this.#obstacle = await this.#parts.decisions.run(() => this.#admit(reached));
    this.#askingSinceMs = this.#parts.env.clock.monotonicMs();
    this.#firstAskedMs = this.#askingSinceMs;
    return true;
  }

  /** Follows a change of `--cores` with which no member joins or leaves, as when a drain was cancelled. */
  async #resize(current: AdoptedLayout): Promise<void> {
    if (this.#position(current.document) !== 0 || this.#resized(current.document, []).length === 0)
      return;
    await this.#parts.decisions.run(() => this.#add(current, []));
  }

  #resized(document: LayoutDocument, joiners: readonly LayoutMember[]): readonly LayoutMember[] {
    return resizedMembers(document, joiners, (node) => this.#entryOf(node));
  }

  /** Finds a closed port at the start of the pause instead of its end. */
  async #probe(joiners: readonly MemberEntry[]): Promise<void> {
    const { clock } = this.#parts.env;
    if (clock.monotonicMs() < this.#probeAtMs) return;
    this.#probeAtMs = clock.monotonicMs() + REACH_PROBE_MS;
    const reached = await this.#reached(joiners.filter(({ id }) => !this.#reachedAtMs.has(id)));
    for (const { id } of reached) this.#reachedAtMs.set(id, clock.monotonicMs());
  }

  /** The nodes that an operator may admit: they ask to join, are eligible, and respond at their peer address now. */
  joiners(document: LayoutDocument): Promise<readonly MemberEntry[]> {
    return this.#reached(this.#eligible(document));
  }

  /** Heartbeats prove only that a node reaches this one. As an owner, it must also be reachable itself. */
  async #reached(entries: readonly MemberEntry[]): Promise<readonly MemberEntry[]> {
    const { reachability } = this.#parts;
    const isReached = await Promise.all(entries.map(({ id }) => reachability.reaches(id)));
    return entries.filter((_, i) => isReached[i]);
  }

  #eligible(document: LayoutDocument): readonly MemberEntry[] {
    const { members } = this.#parts;
    return this.#askers(document, JOINER_FRESH_MS).filter(
      (entry) => members.get(entry.id)?.state === "up" && versionObstacle(document, entry) === null,
    );
  }

  /** The nodes that the cluster admits without an operator. */
  #automatic(current: AdoptedLayout): readonly MemberEntry[] {
    return this.#eligible(current.document).filter(
      (entry) => !("reason" in this.#termsOf(current, entry)),
    );
  }

  /** @param reached the nodes that have just responded, if all were asked. */
  #termsOf(
    current: AdoptedLayout,
    entry: MemberEntry,
    reached?: readonly MemberEntry[],
  ): JoinTerms {
    const { self, members, reachability } = this.#parts;
    const problem = reachability.problem(entry.id);
    if (problem !== null) return { act: "wait", reason: problem };
    return joinTerms(current, entry, {
      entryOf: (node) => this.#entryOf(node),
      askers: () => this.#askers(current.document, JOINER_FRESH_MS),
      isDown: (node) => node !== self && (members.get(node)?.state ?? "down") === "down",
      isReached: (node) =>
        reached?.some(({ id }) => id === node) ?? reachability.problem(node) === null,
    });
  }

  #entryOf(node: NodeId): MemberEntry | undefined {
    const { self, members } = this.#parts;
    return node === self ? this.#parts.own() : members.get(node)?.entry;
  }

  /** All nodes that ask to join, for operators. */
  waiting(current: AdoptedLayout): readonly Waiting[] {
    const { env, newcomers } = this.#parts;
    const { document } = current;
    const automatic = this.#automatic(current);
    const dueMs = this.#quietUntilMs(document, automatic) - env.clock.monotonicMs();
    const isFull = document.members.length + automatic.length > MEMBERS_MAX;
    const gatheringSinceMs = this.#gatheringSinceMs;
    this.#gatheringSinceMs = new Map();
    return this.#askers(document, REFUSED_FRESH_MS).map((entry) => {
      const terms = this.#termsOf(current, entry);
      const without = (isAbsent: (node: NodeId) => boolean): string | null =>
        this.#obstacleTo(document, entry, terms, (node) =>
          isAbsent(node) ? newcomers.name(node) : null,
        );
      const obstacle =
        without((node) => this.#isDown(node)) ?? (isFull ? TOO_MANY : this.#obstacle);
      if (obstacle !== null) return { entry, takenInMs: null, reason: obstacle, isCleared: false };
      if (terms.act === "gather") {
        const nowMs = env.clock.monotonicMs();
        const sinceMs = gatheringSinceMs.get(entry.id) ?? nowMs;
        this.#gatheringSinceMs.set(entry.id, sinceMs);
        const leftMs = Math.ceil(sinceMs + JOIN_GATHER_MS - nowMs);
        return {
          entry,
          takenInMs: leftMs > 0 ? leftMs : null,
          reason: terms.reason,
          isCleared: false,
        };
      }
      const reachedMs = this.#reachedAtMs.get(entry.id);
      const isCleared =
        reachedMs !== undefined && without((node) => !this.#isSoundSince(node, reachedMs)) === null;
      const reason = terms.act === "replace" ? REPLACES : WAITS_FOR_MORE;
      return { entry, takenInMs: Math.max(0, Math.ceil(dueMs)), reason, isCleared };
    });
  }

  /** The cluster's obstacles come first, because the commands that remove the others need a majority too. */
  #obstacleTo(
    document: LayoutDocument,
    entry: MemberEntry,
    terms: JoinTerms,
    absence: Absence,
  ): string | null {
    const { layouts, newcomers } = this.#parts;
    if (layouts.reuniting) return REUNITING;
    const obstacle = majorityObstacle(document, absence) ?? versionObstacle(document, entry);
    if (obstacle !== null) return obstacle;
    if (terms.act === "wait") return terms.reason;
    if (!document.formed || entry.role !== "storage") return null;
    const next =
      terms.act === "replace" ? { ...document, change: terms.document.change } : document;
    return storageObstacle(next, newcomers.joinByRebalance(next, [entry]), absence);
  }

  #isDown(node: NodeId): boolean {
    const { env, self, members, reachability } = this.#parts;
    if (node === self) return false;
    const member = members.get(node);
    if (member === undefined || reachability.isDisplaced(node)) return true;
    return (
      reachability.problem(node) !== null ||
      reportedState(member, env.clock.monotonicMs()) === "down"
    );
  }

  /** Stricter than "not down", which also holds for a member that has just died, recovers, or cannot store a vote. */
  #isSoundSince(node: NodeId, sinceMs: number): boolean {
    const { self, members } = this.#parts;
    const member =
      node === self ? { entry: this.#parts.own(), roseMs: sinceMs } : members.get(node);
    if (member === undefined || member.roseMs < sinceMs) return false;
    const serving = member.entry.report?.serving;
    return serving?.isReady !== false && serving?.space?.isFull !== true;
  }

  #askers(document: LayoutDocument, freshMs: number): MemberEntry[] {
    const { env, members } = this.#parts;
    const nowMs = env.clock.monotonicMs();
    const isIn = new Set([...document.members.map(({ id }) => id), ...document.removed]);
    return [...members.others()]
      .filter(({ roseMs }) => nowMs - roseMs <= freshMs)
      .map(({ entry }) => entry)
      .filter(
        ({ id, wantsToJoin, joinsOnOrder }) => (wantsToJoin || joinsOnOrder) && !isIn.has(id),
      );
  }

  /**
   * When this node should admit the joiners. Their set must have been stable for a while. The first live voter acts
   * first. Each later voter waits longer, and acts only if the earlier ones do not.
   */
  #dueMs({ document }: AdoptedLayout, joiners: readonly MemberEntry[]): number {
    const position = this.#position(document);
    if (position < 0) return Number.POSITIVE_INFINITY;
    return this.#quietUntilMs(document, joiners) + position * ORPHAN_MS;
  }

  /** This node's place among the live voters, or -1. */
  #position({ voters }: LayoutDocument): number {
    const { members, self } = this.#parts;
    return voters
      .filter((node) => node === self || members.get(node)?.state === "up")
      .indexOf(self);
  }

  /** Until this time more nodes may join in the same change. */
  #quietUntilMs(
    { expect, formed, members: present }: LayoutDocument,
    joiners: readonly MemberEntry[],
  ): number {
    const { newcomers, joinPauseMs = JOIN_PAUSE_MS } = this.#parts;
    // All expected members are present, so do not wait.
    const complete = !formed && countTowardsExpect([...present, ...joiners]) >= expect;
    if (complete) return this.#askingSinceMs;
    // A replacement is urgent, because shards are a copy short.
    const isUrgent = joiners.some(({ replaces }) => replaces !== "");
    if (!formed || isUrgent || !newcomers.bringWork(joiners)) {
      return this.#askingSinceMs + JOIN_QUIET_MS;
    }
    const latestMs = this.#firstAskedMs + JOIN_PAUSES_MAX * joinPauseMs;
    return Math.min(this.#askingSinceMs + joinPauseMs, latestMs);
  }

  /** Decides one replacement if there is any, and otherwise adds the nodes. Returns an obstacle, or null. */
  async #admit(reached: readonly MemberEntry[]): Promise<string | null> {
    const current = this.#parts.layouts.current();
    if (current === undefined) return null;
    // The layout may have changed during the probes.
    const joiners = reached.filter(
      (entry) =>
        current.active.member(entry.id) === undefined &&
        versionObstacle(current.document, entry) === null,
    );
    const terms = joiners.map((entry) => this.#termsOf(current, entry, joiners));
    const replacement = terms.find((one) => one.act === "replace");
    const added = joiners.filter((_, i) => terms[i]?.act === "add");
    if (replacement !== undefined) {
      const { document } = replacement;
      const count = document.members.length - current.document.members.length;
      return (await this.#sendNotice(current, document)) ?? (await this.#decide(document, count));
    }
    return added.length > 0 ? await this.#add(current, added) : null;
  }

  async #add(current: AdoptedLayout, joiners: readonly MemberEntry[]): Promise<string | null> {
    const { env, newcomers } = this.#parts;
    const { document, hash } = current;
    const byRebalance =
      document.formed && (joiners.length === 0 || newcomers.joinByRebalance(document, joiners));
    const added = this.#asMembers(document, joiners);
    const members = [...added, ...this.#resized(document, added)];
    const change = byRebalance
      ? withTargetLayout(document, { members }, hash)
      : await inTurns(env.clock, withMembersInSteps(document, members, [], hash));
    if (this.#parts.layouts.current() !== current) return null;
    if (change.status === "invalid") {
      env.logger.error("joiners-not-admitted", { reason: change.reason });
      return change.reason;
    }
    if (change.status !== "next") return null;
    if (byRebalance) {
      const obstacle = await this.#sendNotice(current, change.document);
      if (obstacle !== null) return obstacle;
    } else if (!(await this.#isSafeAtOnce(current, change, members)))
      return this.#parts.freezer.failure;
    const next = byRebalance ? change.document : withMachinePhases(document, change.document);
    return await this.#decide(next, added.length);
  }

  #asMembers(document: LayoutDocument, joiners: readonly MemberEntry[]): readonly LayoutMember[] {
    const members = joiners.map(layoutMember);
    if (!hasMachines({ members }) || takesLabels(document)) return members;
    this.#parts.env.logger.warn("joiners-unlabelled", { advice: JOINS_UNLABELLED });
    return members.map(withoutLabel);
  }

  async #decide(document: LayoutDocument, joiners: number): Promise<string | null> {
    const { env, proposer } = this.#parts;
    const deadlineMs = env.clock.monotonicMs() + DECISION_TIMEOUT_MS;
    const decision = await proposer.decide(document, deadlineMs);
    env.logger.info("joiners-decided", { decision, joiners });
    if (decision !== "unavailable") return null;
    return `${proposer.whyUnavailable()}. Mend what \`gyre doctor\` finds at a member`;
  }

  async #sendNotice(current: AdoptedLayout, next: LayoutDocument): Promise<string | null> {
    const reason = await this.#parts.sendNotice(current, next);
    if (reason !== null) this.#parts.env.logger.warn("joiners-wait", { reason });
    return reason;
  }

  /**
   * An unformed cluster accepts no writes, so it needs no freeze. Otherwise a new storage member needs one even if no
   * shard moves: a sole voter that lost its database relies on that (see Recovery).
   */
  async #isSafeAtOnce(
    current: AdoptedLayout,
    change: Extract<MembersChange, { status: "next" }>,
    joiners: readonly LayoutMember[],
  ): Promise<boolean> {
    const mustFreeze =
      current.document.formed &&
      (joiners.some(({ role }) => role === "storage") ||
        shardsMove(current.document, change.document));
    return !mustFreeze || (await this.#parts.freezer.freezeAll(current));
  }
}

/** Whether any shard has different owners in `next`. */
function shardsMove(current: LayoutDocument, next: LayoutDocument): boolean {
  for (const [policy, before] of Object.entries(current.assignments)) {
    const after = own(next.assignments, policy);
    if (after === undefined) return true;
    if (before.some((owners, partition) => !isSameSet(owners, after[partition] ?? []))) return true;
  }
  return false;
}
