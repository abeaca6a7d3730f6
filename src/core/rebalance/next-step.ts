/**
 * The rebalance state machine: computes the next document on the way from the current layout to the target layout. It
 * is a pure function of the document and the members' reports. docs/internals/rebalance.md has the rules, and the
 * failure that each one prevents.
 */

import type { NodeId, PartitionId } from "../base/ids.ts";
import { atOnce, eachInSteps, type Steps } from "../base/steps.ts";
import { blockOf, majorityOf } from "../layout/consistency.ts";
import {
  type Assignment,
  type LayoutDocument,
  movedOf,
  type RebalanceRound,
} from "../layout/layout.ts";
import { mayEndRegrouping, storageOf } from "../layout/member-majority.ts";
import { isSameSet, type Shard } from "../layout/shard-owners.ts";
import { stayingMembers, UNCHANGED } from "../layout/staying.ts";
import { chooseVoters } from "../layout/voters.ts";
import { forecast } from "./plan.ts";
import {
  abortedRound,
  begunRound,
  endedRound,
  switchedRound,
  withoutLeaver,
  withoutRegrouping,
  withoutRelabelling,
  withVoters,
} from "./round-steps.ts";
import { targetAssignments } from "./target-assignments.ts";

export interface MemberFacts {
  readonly isUp: boolean;
  /** It has responded to the latest poll. */
  readonly hasResponded: boolean;
  /** It has been down for so long that a round no longer waits for it. */
  readonly isAway: boolean;
  /** The layout version that it has durably adopted. */
  readonly version: number;
  /**
   * The round for which it has copied all its new shards, as proven by exchanges that began in that round. 0 for none,
   * and while it is rebuilding any of those shards.
   */
  readonly copied: number;
  /** The layout version under which it reported that it holds no data for any node; 0 if it has not. */
  readonly emptyUnder: number;
  /**
   * During a relabelling, the step (`Rebalance.moved`) since which it has delivered all its orphaned rows and earlier
   * hints; 0 if it has not.
   */
  readonly deliveredUnder: number;
  /** It may make Paxos promises: it is neither recovering nor abstaining. */
  readonly mayVote: boolean;
}

export type RebalanceAct =
  "begin" | "switch" | "give-up" | "end" | "electors" | "remove" | "regrouped" | "relabelled";

export type RebalanceStep =
  | { readonly status: "next"; readonly act: RebalanceAct; readonly document: LayoutDocument }
  | { readonly status: "waits"; readonly why: WaitReason; readonly for: readonly NodeId[] }
  /** The layout matches its target. */
  | { readonly status: "settled" };

/**
 * `paused`: an operator has stopped the rebalance. `copying`: the nodes do not have their new shards yet. `switching`:
 * they have not adopted the newest layout. `away`: the next round needs them, and they are down. `handing-over`: they
 * are leaving and still hold data, or hold hints or orphaned rows from before a change of machine labels.
 */
export type WaitReason = "paused" | "copying" | "switching" | "away" | "handing-over";

export interface StepInput {
  readonly current: LayoutDocument;
  /** Hex SHA-256 of the encoded `current`. */
  readonly parentHash: string;
  readonly factsOf: (node: NodeId) => MemberFacts;
  /** The most shards that one rebalance round moves. */
  readonly shardsMax: number;
}

/** REQUIRES: the cluster is formed. */
export function nextStep(input: StepInput): RebalanceStep {
  return atOnce(nextStepInSteps(input));
}

export function* nextStepInSteps(input: StepInput): Steps<RebalanceStep> {
  const { current } = input;
  const regrouping = regroupingStep(input);
  // Settings need two majorities until this step, so it comes first. But rounds do not wait for it.
  if (regrouping !== null && (regrouping.status === "next" || current.change === null)) {
    return regrouping;
  }
  const round = current.change?.round ?? null;
  if (round?.phase === "copying") return whileCopying(input, round);
  if (round?.phase === "switched") return whileSwitched(input, round);
  return (yield* newRound(input)) ?? newVoters(input) ?? regrouping ?? lastStep(input);
}

/** Neither waits for the other. REQUIRES: no joint phase is on, because it may need the settings of a leaver. */
function lastStep(input: StepInput): RebalanceStep {
  const steps = [removal(input), relabellingStep(input)].filter((step) => step !== null);
  return steps.find(({ status }) => status === "next") ?? steps[0] ?? { status: "settled" };
}

interface Move {
  readonly present: readonly NodeId[];
  readonly next: readonly NodeId[];
}

/** Cached, because every poll needs the moves and they take a few ms to compute. Documents are immutable. */
const MOVES = new WeakMap<LayoutDocument, readonly Move[]>();

/** The distinct (current, next) pairs of owner sets in the round. Many shards share a pair. */
function movesOf(document: LayoutDocument, round: RebalanceRound): readonly Move[] {
  const known = MOVES.get(document);
  if (known !== undefined) return known;
  const moves = new Map<string, Move>();
  for (const [policy, shards] of Object.entries(round.next)) {
    for (const [partition, next] of shards) {
      const present = document.assignments[policy]?.[partition] ?? [];
      moves.set(`${present.join()}>${next.join()}`, { present, next });
    }
  }
  const different = [...moves.values()];
  MOVES.set(document, different);
  return different;
}

function whileCopying(
  { current, parentHash, factsOf }: StepInput,
  round: RebalanceRound,
): RebalanceStep {
  const waitsFor = new Set<NodeId>();
  let isHopeless = false;
  for (const { present, next } of movesOf(current, round)) {
    const facts = next.map((owner) => ({ owner, ...factsOf(owner) }));
    const away = facts.filter(({ isAway }) => isAway);
    isHopeless ||= away.some(({ owner }) => !present.includes(owner));
    isHopeless ||= next.length - away.length < majorityOf(next.length);
    // Writes need a quorum of the next owners too. If a silent new owner prevents one, waiting for it fails requests
    // that the current owners could serve alone.
    const down = facts.filter(({ isUp }) => !isUp);
    const lacksQuorum = next.length - down.length < majorityOf(next.length);
    isHopeless ||= lacksQuorum && down.some(({ owner }) => !present.includes(owner));
    const lacking = facts.filter(({ copied }) => copied !== round.id);
    const isMajority = next.length - lacking.length >= majorityOf(next.length);
    // A majority is enough among the owners that stay. One that lags catches up by anti-entropy.
    for (const { owner, isUp } of lacking) {
      if (isUp || !isMajority || !present.includes(owner)) waitsFor.add(owner);
    }
  }
  if (isHopeless) {
    return { status: "next", act: "give-up", document: abortedRound(current, parentHash) };
  }
  if (waitsFor.size === 0) {
    return { status: "next", act: "switch", document: switchedRound(current, round, parentHash) };
  }
  return { status: "waits", why: "copying", for: [...waitsFor].sort() };
}

/** A switched round cannot be aborted: the next owners have acknowledged writes that the current ones may lack. */
function whileSwitched(input: StepInput, round: RebalanceRound): RebalanceStep {
  const { current, parentHash, factsOf } = input;
  const moved = current.change?.moved ?? 0;
  const waitsFor = new Set<NodeId>();
  for (const { present, next } of movesOf(current, round)) {
    const late = present.filter((owner) => factsOf(owner).version < moved);
    if (present.length - late.length < blockOf(present.length))
      for (const owner of late) waitsFor.add(owner);
    const lacking = next.filter((owner) => {
      const { copied, version } = factsOf(owner);
      return copied !== round.id || version < moved;
    });
    if (next.length - lacking.length < blockOf(next.length)) {
      for (const owner of lacking) waitsFor.add(owner);
    }
  }
  if (waitsFor.size > 0) return { status: "waits", why: "switching", for: [...waitsFor].sort() };
  const document = endedRound(current, votersOf(input), parentHash);
  return { status: "next", act: "end", document };
}

interface MovingShard extends Shard {
  readonly next: readonly NodeId[];
}

function* newRound({
  current,
  parentHash,
  factsOf,
  shardsMax,
}: StepInput): Steps<RebalanceStep | null> {
  // Every poll of an idle cluster gets here. The forecast is cached, whereas the code below takes a few ms.
  if (forecast(current).shards === 0) return null;
  const leaving = new Map((current.change ?? UNCHANGED).leaving.map((one) => [one.id, one]));
  const waitsFor = new Set<NodeId>();
  const most = Math.max(1, shardsMax);
  const byRank: MovingShard[][] = [[], [], []];
  for (const [policy, wanted] of Object.entries(targetAssignments(current))) {
    const present: Assignment = current.assignments[policy] ?? [];
    yield* eachInSteps(wanted, (next, partition) => {
      const owners = present[partition] ?? [];
      if (isSameSet([...owners].sort(), [...next].sort())) return;
      const missing = missingFor(owners, next, factsOf);
      for (const node of missing) waitsFor.add(node);
      if (missing.length > 0) return;
      // Move the shards of lost nodes first, because they are a copy short. The shards of other leavers come next.
      const leavers = owners.map((owner) => leaving.get(owner)).filter((one) => one !== undefined);
      const rank = leavers.some(({ isLost }) => isLost) ? 0 : 1 + Number(leavers.length === 0);
      byRank[rank]?.push({ policy, partition: partition as PartitionId, next });
    });
  }
  const shards = byRank.flatMap((ranked) => ranked.slice(0, most)).slice(0, most);
  if (shards.length > 0 && current.change?.isPaused === true) {
    return { status: "waits", why: "paused", for: [] };
  }
  if (shards.length > 0) {
    const document = begunRound(current, byPolicy(shards), parentHash);
    return { status: "next", act: "begin", document };
  }
  if (waitsFor.size > 0) return { status: "waits", why: "away", for: [...waitsFor].sort() };
  return null;
}

/**
 * The nodes that must be back up before the shard can move: any new owner, current owners if too few are up to copy
 * from, and next owners if so few are up that the round would be aborted at once.
 */
function missingFor(
  present: readonly NodeId[],
  next: readonly NodeId[],
  factsOf: StepInput["factsOf"],
): readonly NodeId[] {
  const down = (owner: NodeId) => !factsOf(owner).isUp;
  // Heartbeats are not enough for a new owner: it may have restarted with a peer address that does not work.
  const missing = next.filter(
    (owner) => !present.includes(owner) && (down(owner) || !factsOf(owner).hasResponded),
  );
  const away = next.filter(down);
  if (next.length - away.length < majorityOf(next.length)) missing.push(...away);
  const silent = present.filter(down);
  if (present.length - silent.length < blockOf(present.length)) missing.push(...silent);
  return missing;
}

function byPolicy(shards: readonly MovingShard[]): RebalanceRound["next"] {
  const next: Record<string, Map<PartitionId, readonly NodeId[]>> = {};
  for (const shard of [...shards].sort((a, b) => a.partition - b.partition)) {
    const moving = next[shard.policy] ?? new Map<PartitionId, readonly NodeId[]>();
    moving.set(shard.partition, shard.next);
    next[shard.policy] = moving;
  }
  return next;
}

/**
 * Current voters stay even while they are down, and only nodes that can vote now are added. A majority of a changed set
 * must be able to vote now, or it could decide nothing if the down nodes never returned.
 */
function votersOf({ current, factsOf }: StepInput): readonly NodeId[] {
  const present = current.voters;
  const staying = stayingMembers(current);
  const canVote = (id: NodeId): boolean => {
    const { isUp, mayVote } = factsOf(id);
    return isUp && mayVote;
  };
  const chosen = chooseVoters(
    staying.filter(({ id }) => present.includes(id) || canVote(id)),
    present,
  );
  const isAble = chosen.filter(canVote).length >= majorityOf(chosen.length);
  if (chosen.length > 0 && (isAble || isSameSet(chosen, present))) return chosen;
  const able = chooseVoters(
    staying.filter(({ id }) => canVote(id)),
    present,
  );
  return able.length === 0 ? present : able;
}

function newVoters(input: StepInput): RebalanceStep | null {
  const { current, parentHash } = input;
  const voters = votersOf(input);
  if (isSameSet(voters, current.voters)) return null;
  return { status: "next", act: "electors", document: withVoters(current, voters, parentHash) };
}

function removal({ current, parentHash, factsOf }: StepInput): RebalanceStep | null {
  const waitsFor: NodeId[] = [];
  for (const { id, isLost } of current.change?.leaving ?? []) {
    const { isUp, emptyUnder } = factsOf(id);
    // A lost node that has returned after all hands over its data like any other leaver.
    const mayGo = emptyUnder === current.version || (isLost && !isUp);
    if (mayGo && !isInUse(current, id)) {
      return { status: "next", act: "remove", document: withoutLeaver(current, id, parentHash) };
    }
    waitsFor.push(id);
  }
  return waitsFor.length === 0 ? null : { status: "waits", why: "handing-over", for: waitsFor };
}

function isInUse({ assignments, voters }: LayoutDocument, node: NodeId): boolean {
  if (voters.includes(node)) return true;
  return Object.values(assignments).some((assignment) =>
    assignment.some((owners) => owners.includes(node)),
  );
}

/** Null unless the joint phase is on. The driver must sync the settings before it takes the step. */
function regroupingStep(input: StepInput): RebalanceStep | null {
  const { current, parentHash, factsOf } = input;
  if (current.regrouping === undefined) return null;
  const hasAdopted = (node: NodeId): boolean => factsOf(node).version >= current.version;
  if (mayEndRegrouping(current, hasAdopted)) {
    return { status: "next", act: "regrouped", document: withoutRegrouping(current, parentHash) };
  }
  const late = awaitedMembers(input).filter((node) => !hasAdopted(node));
  return { status: "waits", why: "switching", for: late };
}

/**
 * Null unless a relabelling is on. It waits for every storage member, because any may hold the second copy of an
 * earlier write. REQUIRES: no round is running, and all shards have their target owners.
 */
function relabellingStep(input: StepInput): RebalanceStep | null {
  const { current, parentHash, factsOf } = input;
  if (current.relabelling === undefined) return null;
  const holders = awaitedMembers(input).filter(
    (node) => factsOf(node).deliveredUnder !== movedOf(current),
  );
  if (holders.length > 0) return { status: "waits", why: "handing-over", for: holders };
  return { status: "next", act: "relabelled", document: withoutRelabelling(current, parentHash) };
}

/** A lost member is awaited only if it has returned after all. */
function awaitedMembers({ current, factsOf }: StepInput): readonly NodeId[] {
  const lost = new Set(current.change?.leaving.filter(({ isLost }) => isLost).map(({ id }) => id));
  return storageOf(current.members)
    .map(({ id }) => id)
    .filter((node) => !lost.has(node) || factsOf(node).isUp);
}
