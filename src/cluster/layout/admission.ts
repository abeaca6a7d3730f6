/**
 * Admits nodes that ask to join. In an empty cluster they get their shards at once, so every storage member of a formed
 * cluster is first frozen: it stops accepting writes. A member that holds a row refuses to freeze. In a cluster with
 * data they are added to the target layout, and a rebalance copies their shards.
 */

import type { NodeId } from "../../core/base/ids.ts";
import { own } from "../../core/base/own.ts";
import type { LayoutDocument, LayoutMember } from "../../core/layout/layout.ts";
import { type MembersChange, withMembers } from "../../core/layout/layout-rules.ts";
import { withTargetLayout } from "../../core/rebalance/target-layout.ts";
import {
  DECISION_TIMEOUT_MS,
  FREEZE_REQUEST,
  JOIN_PAUSE_MS,
  JOIN_PAUSES_MAX,
  JOIN_QUIET_MS,
  JOIN_REFUSED_RETRY_MS,
  JOINER_FRESH_MS,
  ORPHAN_MS,
} from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { messageKind, PeerError, type WireFields } from "../peers/peer-channel.ts";
import { readBoolean, readInt } from "../peers/wire-read.ts";
import { refusal, requireVersion } from "./acceptor.ts";
import type { Uses } from "./consensus-parts.ts";
import { type JoinTerms, joinTerms, layoutMember } from "./join-terms.ts";
import type { AdoptedLayout } from "./layout-store.ts";
import type { Newcomers } from "./newcomers.ts";

export const FREEZE = messageKind(20, "freeze", "nothing-stored");

/** #freezeOne's result for a member that froze, or would. Any other result is a refusal code. */
const FROZEN = "";

/** A refused node retries only after JOIN_REFUSED_RETRY_MS. */
const REFUSED_FRESH_MS = 3 * JOIN_REFUSED_RETRY_MS;
export const WAITS_FOR_MORE =
  "The cluster holds data, which every change copies, so it waits for more nodes to join together";
const REPLACES = "It takes over the shards of the member that its --replace names";

export interface AdmissionParts
  extends Uses<
    | "env"
    | "channel"
    | "self"
    | "layouts"
    | "members"
    | "reachability"
    | "acceptor"
    | "proposer"
    | "decisions"
  > {
  /** True also when the only rows are not committed yet. */
  readonly hasRows: () => boolean;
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

export class Admission {
  readonly #parts: AdmissionParts;
  #asking = "";
  /** When the set of joiners last changed. */
  #askingSinceMs = 0;
  /** When the first of them asked. */
  #firstAskedMs = 0;
  /** Why the last attempt to admit them failed. */
  #obstacle: string | null = null;
  /** How long to wait before finishing an abandoned version. Random, so that nodes do not all try at once. */
  readonly #patienceMs: number;

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
    this.#patienceMs = ORPHAN_MS + parts.env.random.below(ORPHAN_MS);
  }

  /** Gets a layout decided if one is due. False if there is nothing to decide. REQUIRES: this is a storage member. */
  async step(current: AdoptedLayout): Promise<boolean> {
    if (this.#isOrphaned()) {
      await this.finishVersion();
      return true;
    }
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
    if (joiners.length === 0) return this.#mustDecide();
    if (nowMs < this.#dueMs(current, joiners)) return true;
    const reached = await this.#reached(joiners);
    if (reached.length === 0) return true;
    await this.#parts.decisions.run(() => this.#admit(reached));
    this.#askingSinceMs = this.#parts.env.clock.monotonicMs();
    this.#firstAskedMs = this.#askingSinceMs;
    return true;
  }

  /**
   * Finishes a version that is blocked by a freeze, an undecided accepted value or an abstention. The voters decide the
   * accepted value if there is one, and otherwise the current layout with the next version number.
   */
  async finishVersion(): Promise<void> {
    const { decisions, layouts, proposer, env } = this.#parts;
    await decisions.run(async () => {
      const current = layouts.current();
      if (current === undefined || !this.#mustDecide()) return;
      const deadlineMs = env.clock.monotonicMs() + DECISION_TIMEOUT_MS;
      await proposer.decide(unchanged(current), deadlineMs);
    });
  }

  /**
   * Handles `freeze`: [version, only asking] -> []. With `only asking` it just reports whether it would freeze. @throws
   * PeerError, `not_empty` among others.
   */
  freeze(fields: WireFields): WireFields {
    const { layouts, hasRows, acceptor } = this.#parts;
    const version = readInt(fields, 0, "freeze.version", 1, Number.MAX_SAFE_INTEGER);
    const onlyAsking = readBoolean(fields, 1, "freeze.onlyAsking");
    requireVersion(layouts, version);
    if (hasRows()) throw refusal("not_empty", "This member holds data");
    // A recovering member may rely on this node's vow not to freeze under this version (LayoutStore.vowUnfrozen). If
    // this node lost its own database, it may have made such a vow and forgotten it.
    if (layouts.vowedUnfrozen || layouts.abstainsThrough > version) {
      throw refusal("abstains", "Another version must be decided first");
    }
    if (onlyAsking && acceptor.acceptedVersion() > 0) throw refusal("undecided", "Try later");
    if (!onlyAsking) layouts.freeze(version);
    return [];
  }

  #isOrphaned(): boolean {
    const { layouts, acceptor } = this.#parts;
    // While this node abstains the cluster is one voter short, so finish that version at once.
    if (layouts.abstainsThrough > layouts.version) return true;
    const heldMs = Math.max(layouts.frozenForMs(), acceptor.undecidedForMs());
    return heldMs > this.#patienceMs;
  }

  #mustDecide(): boolean {
    const { layouts, acceptor } = this.#parts;
    const abstains = layouts.abstainsThrough > layouts.version;
    return abstains || layouts.frozen || acceptor.acceptedVersion() > 0;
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
    const joiners = reached.filter(({ id }) => current.active.member(id) === undefined);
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
    return !mustFreeze || (await this.#freezeAll(current));
  }

  /** Freezes all storage members. True if all are empty and accept no more writes under this version. */
  async #freezeAll(current: AdoptedLayout): Promise<boolean> {
    const { env, proposer } = this.#parts;
    const { version, members } = current.document;
    const storage = members.filter((m) => m.role === "storage").map((m) => m.id);
    const ask = (onlyAsking: boolean): Promise<readonly string[]> =>
      Promise.all(storage.map((node) => this.#freezeOne(node, [version, onlyAsking])));
    // Dry run first. Otherwise a cluster with data would stop accepting writes whenever a node asks to join.
    const asked = await ask(true);
    if (asked.every((outcome) => outcome === FROZEN)) {
      if ((await ask(false)).every((outcome) => outcome === FROZEN)) return true;
    } else if (!asked.includes("abstains")) return false;
    // Some members are frozen until a newer version is decided, or have vowed not to freeze under this one. A new
    // version with the same content clears both.
    await proposer.decide(unchanged(current), env.clock.monotonicMs() + DECISION_TIMEOUT_MS);
    return false;
  }

  /** Freezes one member, or only asks it. Returns FROZEN, or the code of its refusal. */
  async #freezeOne(node: NodeId, fields: WireFields): Promise<string> {
    const { env, self, channel, layouts } = this.#parts;
    try {
      if (node === self) this.freeze(fields);
      else await channel.send(node, FREEZE, fields, FREEZE_REQUEST);
      return FROZEN;
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      env.logger.warn("freeze-refused", { node, code: error.code, reason: error.message });
      if (error.code === "stale_layout" && error.detail instanceof Uint8Array) {
        layouts.adoptEncoded(error.detail);
      }
      return error.code;
    }
  }
}

/** The same layout with the next version number. It ends a version that can no longer be used. */
function unchanged(current: AdoptedLayout): LayoutDocument {
  const { document, hash } = current;
  return { ...document, version: document.version + 1, parent: hash };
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
