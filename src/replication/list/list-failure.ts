/** Explains why a list lacks a quorum. */

import type { NodeId } from "../../core/base/ids.ts";
import type { QuorumGroup } from "../../core/layout/consistency.ts";
import type { Needs } from "../replica/context.ts";
import type { Failure } from "../replica/requests.ts";
import { type ListScope, partitionsOf, shardQuorums } from "./list-cover.ts";

type Deps = Needs<"membership" | "peerTimes" | "region">;

export type ScanOutcome = "ok" | "no-response" | "rebuilding";

/**
 * @param outcomes has every node that was asked.
 * @param mayUseOne the same list with `consistency=one` is allowed, and would need only one owner of each shard.
 */
export function listFailure(
  r: Deps,
  scope: ListScope,
  outcomes: ReadonlyMap<NodeId, ScanOutcome>,
  mayUseOne: boolean,
): Failure {
  const isAvailable = (node: NodeId): boolean =>
    outcomes.has(node) ? outcomes.get(node) === "ok" : r.membership.liveness(node) !== "down";
  const isShort = ({ owners, needed }: QuorumGroup): boolean =>
    owners.filter(isAvailable).length < needed;
  const partitions = partitionsOf(scope);
  const absent = new Set<NodeId>();
  let shards = 0;
  let worksAtOne = mayUseOne;
  for (const partition of partitions) {
    const { reads } = scope.layout.owners(scope.policy, partition);
    const short = shardQuorums(r, scope, reads).filter(isShort);
    if (short.length === 0) continue;
    shards++;
    worksAtOne &&= reads.some(isAvailable);
    for (const node of short.flatMap(({ owners }) => owners)) {
      if (!isAvailable(node)) absent.add(node);
    }
  }
  const nodes = [...absent].sort();
  const responded = [...outcomes.values()].filter((outcome) => outcome === "ok").length;
  return {
    status: "quorum-not-reached",
    acks: { primary: responded, fallback: 0, of: responded + 1 },
    needed: responded + 1,
    indeterminate: false,
    list: {
      shards,
      of: partitions.length,
      down: nodes.filter((node) => outcomes.get(node) !== "rebuilding"),
      rebuilding: nodes.filter((node) => outcomes.get(node) === "rebuilding"),
      worksAtOne,
    },
  };
}
