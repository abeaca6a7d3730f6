/** The last field of a layout document: the rebalance (docs/internals/protocol/membership-messages.md). */
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { MEMBERS_MAX, PARTITIONS_MAX, POLICIES_MAX } from "../../core/base/limits.ts";
import type { Leaver, Rebalance, RebalanceRound } from "../../core/layout/layout.ts";
import { POLICY_NAME_CHARACTERS_MAX } from "../../core/layout/placement-policy.ts";
import {
  boolean,
  entries,
  int,
  list,
  mapped,
  nullable,
  ordinal,
  struct,
  text,
  type WireField,
} from "../peers/wire/wire-struct.ts";

/** Limit on owners per list and copies per region. Far above COPIES_MAX, which layout validation enforces. */
export const LIST_MAX = 64;

/** A value for each placement policy, sorted by the policy's name. */
export function byPolicy<T>(value: WireField<T>): WireField<Readonly<Record<string, T>>> {
  return mapped(
    entries(text(POLICY_NAME_CHARACTERS_MAX), value, POLICIES_MAX),
    // fromEntries defines own properties, so a policy named __proto__ stays a policy.
    (pairs) => Object.fromEntries(pairs),
    (values) => Object.entries(values).sort(([a], [b]) => (a < b ? -1 : 1)),
  );
}

/** `node` is the field that names a member. */
export function leavers(node: WireField<NodeId>): WireField<readonly Leaver[]> {
  const leaver = { id: node, successor: nullable(node), isLost: boolean };
  return list(struct<Leaver>(leaver, 3, "leaver."), MEMBERS_MAX);
}

export function rebalance(node: WireField<NodeId>): WireField<Rebalance> {
  const partition = int(0, PARTITIONS_MAX - 1) as WireField<PartitionId>;
  const shards = mapped(
    entries(partition, list(node, LIST_MAX), PARTITIONS_MAX),
    (pairs): RebalanceRound["next"][string] => new Map(pairs),
    (owners) => [...owners],
  );
  const round = { id: int(1), phase: ordinal(["copying", "switched"]), next: byPolicy(shards) };
  const change = {
    moved: int(1),
    leaving: leavers(node),
    round: nullable(struct<RebalanceRound>(round, 3, "round.")),
    isPaused: boolean,
  };
  return struct<Rebalance>(change, 4, "change.");
}
