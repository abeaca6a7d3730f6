/** Predicts an order's effect for the operator: which shards move where, and any warnings. */

import { counted } from "../../core/base/counted.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { COPY_ROW_BYTES } from "../../core/base/limits.ts";
import { partitionKeyRuleOf } from "../../core/base/partition-key.ts";
import {
  type LayoutDocument,
  type LayoutMember,
  type Leaver,
  type PlacementPolicy,
  replicationFactor,
} from "../../core/layout/layout.ts";
import { membersByMachine } from "../../core/layout/machines.ts";
import { storageOf } from "../../core/layout/member-majority.ts";
import { stayingMembers } from "../../core/layout/staying.ts";
import { shardsWrittenOff } from "../../core/rebalance/lost-shards.ts";
import { forecast, forecastInSteps, type RebalanceForecast } from "../../core/rebalance/plan.ts";
import { changedPolicies } from "../../core/rebalance/target-layout.ts";
import { ownAddress } from "../../core/text/node-names.ts";
import type { Clock } from "../../env/clock.ts";
import { inTurns } from "../../env/worker.ts";
import {
  REBALANCE_ROUND_BYTES_PER_SECOND_MAX,
  REBALANCE_ROUND_COPIES,
  REBALANCE_ROUND_MS,
} from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import type { PlannedMember, PlannedPolicy, RebalancePlan } from "./control.ts";

/** A full disk accepts no puts, and compaction needs free space too. */
const DISK_PART_MAX = 0.8;

/** Computes and caches a layout's target and forecast, without blocking. */
export async function prepareTarget(clock: Clock, document: LayoutDocument): Promise<void> {
  await inTurns(clock, forecastInSteps(document));
}

export interface PlanInput {
  readonly id: string;
  readonly current: LayoutDocument;
  readonly next: LayoutDocument;
  readonly roundShardsMax: number;
  /** Bytes per second that a node copies, or all members of a supervisor together. */
  readonly copyRate: number;
  readonly entryOf: (node: NodeId) => MemberEntry | undefined;
  /** Free space on the node's disk; 0 if unknown. */
  readonly freeBytesOf: (node: NodeId) => number;
  /** Why the plan leaves out the labels that the nodes run with. Null if it does not. */
  readonly labelsWait: string | null;
}

/** The average size of one copy of a shard, from the members' reported load. */
export function shardBytes(
  owned: ReadonlyMap<NodeId, number>,
  entryOf: PlanInput["entryOf"],
  bytesOf = (entry: MemberEntry): number => entry.bytes,
): number {
  let shards = 0;
  let bytes = 0;
  for (const [node, count] of owned) {
    const entry = entryOf(node);
    if (entry === undefined) continue;
    shards += count;
    bytes += bytesOf(entry);
  }
  return shards === 0 ? 0 : bytes / shards;
}

/** Counts bytes as the copy rate limit does: small rows take far longer than their size suggests. */
export function countedBytes({ bytes, keys }: MemberEntry): number {
  return Math.max(bytes, keys * COPY_ROW_BYTES);
}

/**
 * Sizes the next round to take a few minutes, so that aborting it is cheap and disk space is freed along the way. But
 * each round costs passes over whole tables, so it takes at least a fixed share of the ring.
 */
export function roundShards(
  { before, moves }: RebalanceForecast,
  { roundShardsMax, copyRate, entryOf }: Pick<PlanInput, "roundShardsMax" | "copyRate" | "entryOf">,
): number {
  const size = shardBytes(before, entryOf, countedBytes);
  if (size === 0) return roundShardsMax;
  const receivers = new Set(moves.flatMap(({ to }) => (to === null ? [] : diskOf(to, entryOf))))
    .size;
  // Shards that only lose an owner cost no copying.
  if (receivers === 0) return roundShardsMax;
  const rate = Math.min(copyRate, REBALANCE_ROUND_BYTES_PER_SECOND_MAX);
  const shards = Math.floor((receivers * rate * REBALANCE_ROUND_MS) / 1_000 / size);
  const copies = [...before.values()].reduce((sum, count) => sum + count, 0);
  return Math.min(roundShardsMax, Math.max(shards, Math.ceil(copies / REBALANCE_ROUND_COPIES)));
}

/** The members of a supervisor have one disk, and one copy rate. Other nodes with a label may each have their own. */
function diskOf(node: NodeId, entryOf: PlanInput["entryOf"]): string {
  const entry = entryOf(node);
  return entry?.cores === undefined ? node : `machine ${entry.machine}`;
}

/** One warning for each disk with too little free space for the data that it would get. */
export function crowded(
  members: readonly PlannedMember[],
  { freeBytesOf, entryOf }: Pick<PlanInput, "freeBytesOf" | "entryOf">,
): readonly string[] {
  const receivers = members.filter(({ bytesBefore, bytesAfter }) => bytesAfter > bytesBefore);
  return [...Map.groupBy(receivers, ({ id }) => diskOf(id, entryOf))].flatMap(([disk, sharing]) => {
    const first = sharing[0] as PlannedMember;
    const free = Math.max(...sharing.map(({ id }) => freeBytesOf(id)));
    // What another member of the machine gives up is freed only after it has been copied.
    const more = sharing.reduce((sum, one) => sum + one.bytesAfter - one.bytesBefore, 0);
    if (free === 0 || more <= free * DISK_PART_MAX) return [];
    const who =
      disk === first.id ? `Node ${first.id} (${ownAddress(first, members)})` : `The ${disk}`;
    return [`${who} gets about ${megabytes(more)} more, and its disk has ${megabytes(free)} left`];
  });
}

export function planOf(input: PlanInput): RebalancePlan {
  const { id, current, next, entryOf, labelsWait } = input;
  const ahead = forecast(next);
  const size = shardBytes(ahead.before, entryOf);
  const moves = ahead.moves.map(({ from, to, shards }) => ({
    from,
    to,
    units: shards,
    bytes: Math.round(shards * size),
  }));
  const members = plannedMembers(input, ahead, size);
  const policies = plannedPolicies(current, next);
  const warnings = [
    ...(labelsWait === null ? [] : [`This plan leaves out the machine labels. ${labelsWait}`]),
    ...lossWarning(current, next),
    ...crowded(members, input),
    ...policies.flatMap(countWarning),
    ...(ahead.shards > 0 ? skewWarning(next) : []),
    ...pairWarning(next),
  ];
  return {
    id,
    layoutVersion: current.version,
    policies,
    members,
    moves,
    units: ahead.shards,
    bytes: copiedBytes(moves),
    waves: Math.ceil(ahead.shards / roundShards(ahead, input)),
    warnings,
  };
}

function pairWarning(next: LayoutDocument): readonly string[] {
  const storage = storageOf(stayingMembers(next));
  if (membersByMachine(storage).size !== 2) return [];
  const pair = storage.length === 2 ? "storage nodes" : "machines";
  return [
    `With two ${pair} a quorum needs both: the cluster is available less often than with one or three`,
  ];
}

/** The bytes that new owners receive. */
export function copiedBytes(
  moves: readonly { readonly to: NodeId | null; readonly bytes: number }[],
): number {
  return moves.reduce((sum, { to, bytes }) => sum + (to === null ? 0 : bytes), 0);
}

function plannedPolicies(current: LayoutDocument, next: LayoutDocument): readonly PlannedPolicy[] {
  return changedPolicies(current, next).map((name) => ({
    name,
    before: current.policies[name] as PlacementPolicy,
    after: next.policies[name] as PlacementPolicy,
    namespaces: next.namespaces.filter(({ policy }) => policy === name).map((one) => one.name),
  }));
}

function lossWarning(current: LayoutDocument, next: LayoutDocument): readonly string[] {
  const { lost, empty } = shardsWrittenOff(current, next);
  if (lost === 0) return [];
  return [
    `${counted(lost, "shard has", "shards have")} lost too many owners: writes that only they acknowledged are gone. ${empty} of them ${empty === 1 ? "begins" : "begin"} empty`,
  ];
}

/** Members report only their total size, so the plan cannot know which shards are large. */
export function skewWarning({ namespaces }: Pick<LayoutDocument, "namespaces">): readonly string[] {
  if (namespaces.every(({ id }) => partitionKeyRuleOf(id) === null)) return [];
  return [
    "The sizes assume equal shards. A large partition key moves as a whole: its new owners need space for all of it",
  ];
}

/** Clients may request more replicas than will exist. */
function countWarning({ name, before, after }: PlannedPolicy): readonly string[] {
  const copies = replicationFactor(after);
  if (copies >= replicationFactor(before)) return [];
  return [
    `Requests that name more than ${copies} with r= or w= are refused afterwards (placement policy ${name})`,
  ];
}

function plannedMembers(
  { current, next, entryOf }: PlanInput,
  { before, after }: RebalanceForecast,
  size: number,
): readonly PlannedMember[] {
  const present = new Map(current.members.map((member) => [member.id, member]));
  const leaving = new Map((next.change?.leaving ?? []).map((leaver) => [leaver.id, leaver]));
  return next.members.map((member): PlannedMember => {
    const { id, region, zone, machine, weight } = member;
    const was = present.get(id);
    const leaver = leaving.get(id);
    const shardsBefore = before.get(id) ?? 0;
    const shardsAfter = after.get(id) ?? 0;
    const bytesBefore = entryOf(id)?.bytes ?? 0;
    const estimate = Math.round(bytesBefore + (shardsAfter - shardsBefore) * size);
    const bytesAfter = shardsAfter === 0 ? 0 : Math.max(0, estimate);
    return {
      id,
      url: entryOf(id)?.url ?? "",
      peerUrl: entryOf(id)?.peerUrl ?? "",
      region,
      zone,
      ...(machine !== undefined && { machine }),
      ...(was !== undefined && was.machine !== machine && { machineBefore: was.machine ?? null }),
      weight,
      change: leaver === undefined ? changeOf(was, member) : departureOf(leaver),
      unitsBefore: shardsBefore,
      unitsAfter: shardsAfter,
      bytesBefore,
      bytesAfter,
    };
  });
}

function changeOf(was: LayoutMember | undefined, is: LayoutMember): PlannedMember["change"] {
  if (was === undefined) return "joins";
  const isSame =
    was.region === is.region &&
    was.zone === is.zone &&
    was.machine === is.machine &&
    was.stripe === is.stripe &&
    was.weight === is.weight;
  return isSame ? null : "changes";
}

export function departureOf({ isLost }: Leaver): "lost" | "leaves" {
  return isLost ? "lost" : "leaves";
}

function megabytes(bytes: number): string {
  return `${Math.ceil(bytes / 1_000_000)} MB`;
}
