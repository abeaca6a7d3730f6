import type { NodeId } from "../base/ids.ts";
import type { Steps } from "../base/steps.ts";
import type { LayoutDocument } from "../layout/layout.ts";
import type { MembersChange } from "../layout/layout-rules.ts";
import { stayingMembers } from "../layout/staying.ts";
import { chooseVoters } from "../layout/voters.ts";
import { writtenOff } from "./lost-shards.ts";
import { withTargetLayout } from "./target-layout.ts";

/** Jumps past every version that the old voters could still decide, so that requests under those are refused. */
const VERSIONS_AHEAD = 2 ** 20;

export interface ForceInput {
  readonly current: LayoutDocument;
  /** Hex SHA-256 of the encoded `current`. */
  readonly parentHash: string;
  /** Nodes that will never return. */
  readonly lost: readonly NodeId[];
  /** Whether the node is reachable and may vote. */
  readonly mayVote: (node: NodeId) => boolean;
  /** Random, below 2^16. If layouts are forced on two nodes, the higher version wins everywhere. */
  readonly nonce: number;
}

/**
 * The layout that an operator forces when a majority of the voters is permanently lost. It bypasses Paxos. Its higher
 * generation overrides anything that the old voters decide, should they be alive after all.
 */
export function* forcedLayout(input: ForceInput): Steps<MembersChange> {
  const { current, parentHash, lost, mayVote, nonce } = input;
  const leaves = lost.map((id) => ({ id, successor: null, isLost: true }));
  const targetLayout = { leaves, resumes: true, acceptsFewerCopies: true };
  const wanted = withTargetLayout(current, targetLayout, parentHash);
  if (wanted.status === "invalid") {
    return {
      ...wanted,
      reason: `${wanted.reason}. Or name no nodes now, and remove the lost ones with a plan`,
    };
  }
  const base = wanted.status === "next" ? wanted.document : current;
  const able = stayingMembers(base).filter(({ id }) => mayVote(id));
  const voters = chooseVoters(able, []);
  if (voters.length === 0) {
    return { status: "invalid", reason: "No remaining storage node can vote now" };
  }
  const document: LayoutDocument = {
    ...base,
    version: current.version + VERSIONS_AHEAD + nonce,
    parent: parentHash,
    generation: current.generation + 1,
    voters,
  };
  return { status: "next", document: yield* writtenOff(document) };
}
