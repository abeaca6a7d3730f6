/**
 * Admits nodes that ask to join. In an empty cluster they get their shards at once, after a freeze (freezer.ts). In a
 * cluster with data they are added to the target layout, and a rebalance copies their shards.
 */

import { own } from "../../core/base/own.ts";
import type { LayoutDocument, LayoutMember } from "../../core/layout/layout.ts";
import { type MembersChange, withMembers } from "../../core/layout/layout-rules.ts";
import { withTargetLayout } from "../../core/rebalance/target-layout.ts";
import {
  DECISION_TIMEOUT_MS,
  JOIN_PAUSE_MS,
  JOIN_PAUSES_MAX,
  JOIN_QUIET_MS,
  JOIN_REFUSED_RETRY_MS,
  JOINER_FRESH_MS,
  ORPHAN_MS,
} from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import type { Uses } from "./consensus-parts.ts";
import type { Freezer } from "./freezer.ts";
import { type JoinTerms, joinTerms, layoutMember } from "./join-terms.ts";
import type { AdoptedLayout } from "./layout-store.ts";
import { type Newcomers, versionObstacle } from "./newcomers.ts";

/** A refused node retries only after JOIN_REFUSED_RETRY_MS. */
const REFUSED_FRESH_MS = 3 * JOIN_REFUSED_RETRY_MS;
export const WAITS_FOR_MORE =
  "The cluster holds data, which every change copies, so it waits for more nodes to join together";
const REPLACES = "It takes over the shards of the member that its --replace names";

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
      this.#askingSinceMs = nowMs;
    }
    if (joiners.length === 0) return false;
    if (nowMs < this.#dueMs(current, joiners)) return true;
    const reached = await this.#reached(joiners);
    if (reached.length === 0) return true;
    await this.#parts.decisions.run(() => this.#admit(reached));
    this.#askingSinceMs = this.#parts.env.clock.monotonicMs();
    this.#firstAskedMs = this.#askingSinceMs;
    return true;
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
    const { members, newcomers } = this.#parts;
    return this.#askers(document, JOINER_FRESH_MS).filter(
      (entry) =>
        members.get(entry.id)?.state === "up" && newcomers.obstacle(document, entry) === null,
    );
  }

  /** The nodes that the cluster admits without an operator. */
  #automatic(current: AdoptedLayout): readonly MemberEntry[] {
    return this.#eligible(current.document).filter(
      (entry) => this.#termsOf(current, entry).act !== "wait",
    );
  }

  #termsOf(current: AdoptedLayout, entry: MemberEntry): JoinTerms {
    const { self, members, reachability, newcomers } = this.#parts;
    const problem = reachability.problem(entry.id);
    if (problem !== null) return { act: "wait", reason: problem };
    return joinTerms(current, entry, {
      entryOf: (node) => (node === self ? this.#parts.own() : members.get(node)?.entry),
      isDown: (node) => node !== self && (members.get(node)?.state ?? "down") === "down",
      rebalanceObstacle: (document, lost) => newcomers.rebalanceObstacle(document, [lost]),
    });
  }

  /** All nodes that ask to join, for operators. */
  waiting(current: AdoptedLayout): readonly Waiting[] {
    const { env, newcomers } = this.#parts;
    const { document } = current;
    const dueMs = this.#quietUntilMs(document, this.#automatic(current)) - env.clock.monotonicMs();
    return this.#askers(document, REFUSED_FRESH_MS).map((entry) => {
      const terms = this.#termsOf(current, entry);
      const held = terms.act === "wait" ? terms.reason : this.#obstacle;
      const obstacle = newcomers.obstacle(document, entry) ?? held;
      const takenInMs = obstacle === null ? Math.max(0, Math.ceil(dueMs)) : null;
      const reason = obstacle ?? (terms.act === "replace" ? REPLACES : WAITS_FOR_MORE);
      return { entry, takenInMs, reason };
    });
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
    const { members, self } = this.#parts;
    const able = document.voters.filter(
      (node) => node === self || members.get(node)?.state === "up",
    );
    const position = able.indexOf(self);
    if (position < 0) return Number.POSITIVE_INFINITY;
    return this.#quietUntilMs(document, joiners) + position * ORPHAN_MS;
  }

  /** Until this time more nodes may join in the same change. */
  #quietUntilMs(
    { expect, formed, members: present }: LayoutDocument,
    joiners: readonly MemberEntry[],
  ): number {
    const { newcomers, joinPauseMs = JOIN_PAUSE_MS } = this.#parts;
    const storage = (of: readonly { role: string }[]): number =>
      of.filter((member) => member.role === "storage").length;
    // All expected members are present, so do not wait.
    const complete = !formed && storage(present) + storage(joiners) >= expect;
    if (complete) return this.#askingSinceMs;
    // A replacement is urgent, because shards are a copy short.
    const isUrgent = joiners.some(({ replaces }) => replaces !== "");
    if (!formed || isUrgent || !newcomers.bringWork(joiners)) {
      return this.#askingSinceMs + JOIN_QUIET_MS;
    }
    const latestMs = this.#firstAskedMs + JOIN_PAUSES_MAX * joinPauseMs;
    return Math.min(this.#askingSinceMs + joinPauseMs, latestMs);
  }

  /** Decides one replacement if there is any, and otherwise adds the nodes. */
  async #admit(reached: readonly MemberEntry[]): Promise<void> {
    const current = this.#parts.layouts.current();
    if (current === undefined) return;
    // The layout may have changed during the probes.
    const joiners = reached.filter(
      (entry) =>
        current.active.member(entry.id) === undefined &&
        versionObstacle(current.document, entry) === null,
    );
    const terms = joiners.map((entry) => this.#termsOf(current, entry));
    const replacement = terms.find((one) => one.act === "replace");
    const added = joiners.filter((_, i) => terms[i]?.act === "add");
    if (replacement !== undefined) {
      const { document } = replacement;
      if (await this.#sendNotice(current, document)) await this.#decide(document, 1);
    } else if (added.length > 0) await this.#add(current, added);
  }

  async #add(current: AdoptedLayout, joiners: readonly MemberEntry[]): Promise<void> {
    const { env, newcomers } = this.#parts;
    const { document, hash } = current;
    const byRebalance = document.formed && newcomers.joinByRebalance(document, joiners);
    const members = joiners.map(layoutMember);
    const change = byRebalance
      ? withTargetLayout(document, { members }, hash)
      : withMembers(document, members, [], hash);
    if (change.status === "invalid") {
      env.logger.error("joiners-not-admitted", { reason: change.reason });
    }
    if (change.status !== "next") return;
    const mayDecide = byRebalance
      ? await this.#sendNotice(current, change.document)
      : await this.#isSafeAtOnce(current, change, members);
    if (mayDecide) await this.#decide(change.document, members.length);
  }

  async #decide(document: LayoutDocument, joiners: number): Promise<void> {
    const { env, proposer } = this.#parts;
    const deadlineMs = env.clock.monotonicMs() + DECISION_TIMEOUT_MS;
    const decision = await proposer.decide(document, deadlineMs);
    env.logger.info("joiners-decided", { decision, joiners });
  }

  async #sendNotice(current: AdoptedLayout, next: LayoutDocument): Promise<boolean> {
    this.#obstacle = await this.#parts.sendNotice(current, next);
    if (this.#obstacle === null) return true;
    this.#parts.env.logger.warn("joiners-wait", { reason: this.#obstacle });
    return false;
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
    for (let partition = 0; partition < before.length; partition++) {
      if (before[partition]?.join() !== after[partition]?.join()) return true;
    }
  }
  return false;
}
