/**
 * The messages with which the nodes of a restored cluster compare their backups (docs/internals/protocol/reaping.md).
 *
 *     holdings     []   -> [moved, lacking | nil, handed over]
 *     acceptGaps   []   -> []
 */
import { messageKind, type WireFields } from "../../cluster/peers/peer-channel.ts";
import { readBoolean, readInt } from "../../cluster/peers/wire-read.ts";
import { ShardSet } from "../replica/shard-set.ts";

export const HOLDINGS = messageKind(53, "holdings", "nothing-stored");
export const ACCEPT_GAPS = messageKind(54, "acceptGaps", "maybe-stored");

export interface HoldingsReport {
  /** ActiveLayout.moved of the member's layout. */
  readonly moved: number;
  /** The shards that its backup lacked. Null stands for all. */
  readonly lacking: ShardSet | null;
  /** It has no rows left that belong to other nodes: no restored rows, hints or orphaned rows. */
  readonly hasHandedOver: boolean;
}

export function encodeHoldings({ moved, lacking, hasHandedOver }: HoldingsReport): WireFields {
  return [moved, lacking?.encode() ?? null, hasHandedOver];
}

/** @throws BadMessageError */
export function decodeHoldings(fields: WireFields): HoldingsReport {
  return {
    moved: readInt(fields, 0, "holdings.moved", 0, Number.MAX_SAFE_INTEGER),
    lacking: fields[1] === null ? null : ShardSet.decode(fields, 1, "holdings.lacking"),
    hasHandedOver: readBoolean(fields, 2, "holdings.handedOver"),
  };
}
