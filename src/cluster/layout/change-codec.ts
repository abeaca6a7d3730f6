/** The last field of a layout document: the rebalance (docs/internals/protocol/membership-messages.md). */
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { MEMBERS_MAX, PARTITIONS_MAX, POLICIES_MAX } from "../../core/base/limits.ts";
import type { LayoutMember, Leaver, Rebalance, RebalanceRound } from "../../core/layout/layout.ts";
import type { WireFields, WireValue } from "../peers/wire/peer-channel.ts";
import {
  asFields,
  badField,
  readArray,
  readBoolean,
  readInt,
  readString,
} from "../peers/wire/wire-read.ts";

/** Limit on owners per list and copies per region. Far above COPIES_MAX, which layout validation enforces. */
export const LIST_MAX = 64;
const NAME_CHARACTERS_MAX = 63;
const PHASES = ["copying", "switched"] as const;

/** [moved, leavers, rebalance round or null, paused]; members are named by their index. */
export function encodeChange(
  { moved, leaving, isPaused, round }: Rebalance,
  indexOf: (node: NodeId) => number,
): WireValue {
  const leavers = leaving.map(({ id, successor, isLost }) => [
    indexOf(id),
    successor === null ? null : indexOf(successor),
    isLost,
  ]);
  if (round === null) return [moved, leavers, null, isPaused];
  const next = Object.keys(round.next)
    .sort()
    .map((policy) => [
      policy,
      [...(round.next[policy] ?? [])].map(([partition, o]) => [partition, o.map(indexOf)]),
    ]);
  return [moved, leavers, [round.id, PHASES.indexOf(round.phase), next], isPaused];
}

/** @throws BadMessageError */
export function readChange(fields: WireFields, members: readonly LayoutMember[]): Rebalance {
  return {
    moved: readInt(fields, 0, "change.moved", 1, Number.MAX_SAFE_INTEGER),
    leaving: readArray(fields, 1, "change.leaving", MEMBERS_MAX).map((item): Leaver => {
      const leaver = asFields(item, "leaver", 3);
      return {
        id: memberAt(members, leaver, 0, "leaver.id"),
        successor: leaver[1] === null ? null : memberAt(members, leaver, 1, "leaver.successor"),
        isLost: readBoolean(leaver, 2, "leaver.isLost"),
      };
    }),
    isPaused: readBoolean(fields, 3, "change.isPaused"),
    round: fields[2] === null ? null : readRound(asFields(fields[2], "change.round", 3), members),
  };
}

function readRound(fields: WireFields, members: readonly LayoutMember[]): RebalanceRound {
  const next = readArray(fields, 2, "round.next", POLICIES_MAX).map((item) => {
    const pair = asFields(item, "round.policy", 2);
    const shards = readArray(pair, 1, "round.shards", PARTITIONS_MAX).map((shard) => {
      const each = asFields(shard, "round.shard", 2);
      const partition = readInt(each, 0, "round.partition", 0, PARTITIONS_MAX - 1) as PartitionId;
      const owners = asFields(each[1], "round.owners", LIST_MAX);
      return [
        partition,
        owners.map((_, index) => memberAt(members, owners, index, "round.owner")),
      ] as const;
    });
    return [readString(pair, 0, "round.policyName", NAME_CHARACTERS_MAX), new Map(shards)] as const;
  });
  return {
    id: readInt(fields, 0, "round.id", 1, Number.MAX_SAFE_INTEGER),
    phase: PHASES[readInt(fields, 1, "round.phase", 0, 1)] ?? "copying",
    next: Object.fromEntries(next),
  };
}

/** @throws BadMessageError */
export function memberAt(
  members: readonly LayoutMember[],
  fields: WireFields,
  index: number,
  name: string,
): NodeId {
  const member = members[readInt(fields, index, name, 0, members.length - 1)];
  if (member === undefined) throw badField(name, "the index of a member");
  return member.id;
}
