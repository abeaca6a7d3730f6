import type { NodeId } from "../../core/base/ids.ts";
import type { ShardOwners } from "../../core/layout/shard-owners.ts";
import type { BulkPull } from "../transfer/bulk-pull.ts";
import type { TransferParts } from "../transfer/transfer-parts.ts";
import type { AntiEntropyFigures } from "./anti-entropy-figures.ts";
import type { Busy } from "./busy.ts";

/** The state and dependencies that all rounds of one node share. */
export interface RoundParts extends TransferParts {
  readonly figures: AntiEntropyFigures;
  readonly busy: Busy;
  /** By peer and policy: an interrupted pull, or that the last round left a large difference to the peer. */
  readonly catchUps: Map<string, BulkPull | "left-to-peer">;
}

/**
 * Whether the two nodes compare their copies of a shard. Only owners that serve reads do. A future owner copies the
 * shard at the rebalance rate, and anti-entropy would send it everything at once.
 */
export function areCompared({ reads }: ShardOwners, a: NodeId, b: NodeId): boolean {
  return reads.includes(a) && reads.includes(b);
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
