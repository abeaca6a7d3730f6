import { PeerError } from "../../cluster/peers/peer-channel.ts";
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { ShardOwners } from "../../core/layout/shard-owners.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import type { Needs, RecordMerge } from "../replica/context.ts";
import type { Pace } from "../replica/pace.ts";
import type { AntiEntropyFigures } from "./anti-entropy-figures.ts";
import type { Busy } from "./busy.ts";

/** The state and dependencies that all rounds of one node share. */
export interface RoundParts {
  readonly r: RecordMerge & Needs<"rebuild" | "threadShare">;
  readonly trees: Trees;
  /** Identifies the secret that keys the row digests. Nodes with different secrets cannot compare trees. */
  readonly keyId: string;
  readonly figures: AntiEntropyFigures;
  readonly bytesPace: Pace;
  readonly rowsPace: Pace;
  readonly busy: Busy;
  readonly isStopping: () => boolean;
  readonly pullShards: PullShards;
}

export interface Shard {
  readonly policy: string;
  readonly partition: PartitionId;
}

/**
 * Fetches the rows of these shards that `source` has and this node lacks, as a rebalance does. Returns how many
 * arrived, and whether a request failed. It proves nothing: the caller compares afterwards. @throws DiskFullError
 */
export type PullShards = (
  parts: RoundParts,
  layout: ActiveLayout,
  shards: readonly Shard[],
  source: NodeId,
) => Promise<{ readonly rows: number; readonly isCutShort: boolean }>;

/**
 * Whether the two nodes compare their copies of a shard. Only owners that serve reads do. A future owner copies the
 * shard at the rebalance rate, and anti-entropy would send it everything at once.
 */
export function areCompared({ reads }: ShardOwners, a: NodeId, b: NodeId): boolean {
  return reads.includes(a) && reads.includes(b);
}

/** @throws PeerError refused `overloaded` */
export function refuseIfStopping({ isStopping }: Pick<RoundParts, "isStopping">): void {
  if (isStopping()) throw new PeerError("refused", "overloaded", "This node is stopping");
}

/** The round ends early for a normal reason, such as a layout change or a shutdown. */
export class RoundAborted extends Error {
  override readonly name = "RoundAborted";
  /** The reason is another exchange in progress. */
  readonly isBusy: boolean;
  constructor(message: string, isBusy = false) {
    super(message);
    this.isBusy = isBusy;
  }
}
