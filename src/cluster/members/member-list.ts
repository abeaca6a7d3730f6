/** The nodes that this one knows: the newest entry of each, and the local opinion of its health. */

import type { NodeId } from "../../core/base/ids.ts";
import type { FailureDetector } from "../../core/layout/failure-detector.ts";
import type { OnMachine } from "../../core/layout/layout.ts";
import { machineOf } from "../../core/layout/machines.ts";
import type { Env } from "../../env/env.ts";
import type { PeerChannel } from "../peers/wire/peer-channel.ts";
import { INCARNATION_JUMP_MAX, KNOWN_MEMBERS_MAX } from "./cluster-limits.ts";
import { compareLiveliness, type MemberEntry } from "./member-entry.ts";
import type { Liveness } from "./membership.ts";

/** Owned by the list; `state`, `suspectUntilMs` and `isUnanswered` are set by Suspicion. */
export interface Member {
  entry: MemberEntry;
  state: Liveness;
  /** Local monotonic time at which an entry with a higher counter last arrived. */
  roseMs: number;
  /** When an unrefuted suspicion makes it down; meaningful while `state` is suspect. */
  suspectUntilMs: number;
  /** Since it became overdue, a probe has got no response from its target or any helper. The fault may be local. */
  isUnanswered?: boolean;
}

/** A process that is too old (version-gate.ts). Its entry is not merged, so it may be no known member. */
export interface Refused {
  readonly entry: MemberEntry;
  readonly reason: string;
  /** Local monotonic time at which it last sent its entry. */
  readonly heardMs: number;
}

export interface MemberListHooks {
  /** Gossip about this node's own id arrived: an echo, or a second process with the same id. */
  readonly onSelf: (entry: MemberEntry) => void;
  /** An address changed and should be persisted. */
  readonly onAddress: () => void;
  /** A member has restarted. */
  readonly onNewProcess: (node: NodeId) => void;
  /** Whether a member is in the layout, and so must be kept when the list is full, and in the address book. */
  readonly isKept: (node: NodeId) => boolean;
}

/** An entry from an address book has no report, so it takes that of another entry of the same process. */
function completed(entry: MemberEntry, { report }: MemberEntry): MemberEntry {
  return entry.report === undefined && report !== undefined ? { ...entry, report } : entry;
}

/** What every part that talks to the members needs. */
export interface MemberParts {
  readonly env: Env;
  readonly channel: PeerChannel;
  readonly members: MemberList;
}

export class MemberList {
  readonly #self: NodeId;
  readonly #detector: FailureDetector;
  readonly #hooks: MemberListHooks;
  readonly #members = new Map<NodeId, Member>();
  readonly #refused = new Map<NodeId, Refused>();

  constructor(self: NodeId, detector: FailureDetector, hooks: MemberListHooks) {
    this.#self = self;
    this.#detector = detector;
    this.#hooks = hooks;
  }

  /** Undefined for this node itself. */
  get(node: NodeId): Member | undefined {
    return this.#members.get(node);
  }

  /** All other nodes, in order of discovery. */
  others(): IterableIterator<Member> {
    return this.#members.values();
  }

  get size(): number {
    return this.#members.size;
  }

  refused(node: NodeId): Refused | undefined {
    return this.#refused.get(node);
  }

  allRefused(): IterableIterator<Refused> {
    return this.#refused.values();
  }

  /** The node is down until `endRefusal`, or until the entry of a later process arrives. */
  refuse(entry: MemberEntry, reason: string, nowMs: number): void {
    if (entry.id === this.#self) return;
    this.#refused.delete(entry.id);
    this.#refused.set(entry.id, { entry, reason, heardMs: nowMs });
    const [oldest] = this.#refused.keys();
    if (this.#refused.size > KNOWN_MEMBERS_MAX) this.#refused.delete(oldest as NodeId);
    const member = this.#members.get(entry.id);
    if (member !== undefined) member.state = "down";
  }

  endRefusal(node: NodeId): void {
    this.#refused.delete(node);
  }

  /** Merges a gossiped entry. True if it was newer. */
  merge(entry: MemberEntry, nowMs: number): boolean {
    if (entry.id === this.#self) {
      this.#hooks.onSelf(entry);
      return false;
    }
    const refused = this.#refused.get(entry.id);
    // A node that does not refuse it yet relays its heartbeats.
    if (refused !== undefined && entry.incarnation <= refused.entry.incarnation) return false;
    this.#refused.delete(entry.id);
    const known = this.#members.get(entry.id);
    if (known === undefined) return this.#add(entry, nowMs);
    const isSameProcess =
      entry.incarnation === known.entry.incarnation && entry.nonce === known.entry.nonce;
    if (compareLiveliness(entry, known.entry) <= 0) {
      if (isSameProcess) known.entry = completed(known.entry, entry);
      return false;
    }
    if (entry.incarnation > known.entry.incarnation + INCARNATION_JUMP_MAX) return false;
    // The previous process's heartbeat intervals do not apply to this one, and the downtime is not an interval.
    if (!isSameProcess) {
      this.#detector.forget(entry.id);
      this.#hooks.onNewProcess(entry.id);
    }
    const moved = entry.peerUrl !== known.entry.peerUrl || entry.url !== known.entry.url;
    // The address book omits joining nodes, so save it again now.
    const hasJoined = known.entry.wantsToJoin && !entry.wantsToJoin;
    known.entry = isSameProcess ? completed(entry, known.entry) : entry;
    this.revive(known, nowMs);
    if (entry.leaving) known.state = "down";
    if (moved || hasJoined || !isSameProcess) this.#hooks.onAddress();
    return true;
  }

  /** See MemberListHooks. */
  isKept(node: NodeId): boolean {
    return this.#hooks.isKept(node);
  }

  /** Records a sign of life, from a newer entry or a successful probe. */
  revive(member: Member, nowMs: number): void {
    if (this.#refused.has(member.entry.id)) return;
    this.#detector.rise(member.entry.id, nowMs);
    member.roseMs = nowMs;
    member.state = "up";
    member.isUnanswered = false;
  }

  #add(entry: MemberEntry, nowMs: number): boolean {
    if (this.#members.size >= KNOWN_MEMBERS_MAX && !this.#evictOne()) return false;
    const member: Member = { entry, state: "up", roseMs: nowMs, suspectUntilMs: 0 };
    this.#members.set(entry.id, member);
    this.#detector.rise(entry.id, nowMs);
    if (entry.leaving) member.state = "down";
    this.#hooks.onAddress();
    return true;
  }

  #evictOne(): boolean {
    let oldest: Member | undefined;
    for (const member of this.#members.values()) {
      if (this.#hooks.isKept(member.entry.id)) continue;
      if (oldest === undefined || member.roseMs < oldest.roseMs) oldest = member;
    }
    if (oldest === undefined) return false;
    this.#members.delete(oldest.entry.id);
    this.#detector.forget(oldest.entry.id);
    return true;
  }

  /** The most recently updated entries, latest first. */
  recent(limit: number): MemberEntry[] {
    const members = [...this.#members.values()];
    if (members.length > limit) members.sort((a, b) => b.roseMs - a.roseMs);
    return members.slice(0, limit).map((member) => member.entry);
  }
}

/** Removes up to `count` random items from the pool, and returns them. */
export function draw<T>({ random }: Env, pool: T[], count: number): T[] {
  const length = Math.min(count, pool.length);
  return Array.from({ length }, () => pool.splice(random.below(pool.length), 1)[0] as T);
}

/**
 * The candidates who may testify on whether `own` reaches `other`. Members on the machine of either share its network
 * and its fate, so they are asked only if there is no third machine.
 */
export function witnessesAmong(
  candidates: readonly Member[],
  own: OnMachine,
  other: OnMachine,
): readonly Member[] {
  const involved = [machineOf(own), machineOf(other)];
  const independent = candidates.filter(({ entry }) => !involved.includes(machineOf(entry)));
  return independent.length > 0 ? independent : candidates;
}
