/**
 * The messages with which the nodes of a restored cluster compare their backups (docs/internals/protocol/reaping.md).
 */

import { controlMessage } from "../../cluster/peers/wire/control-message.ts";
import {
  boolean,
  count,
  noFields,
  nullable,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import { type ShardSet, shardSet } from "../replica/shard-set.ts";

export interface HoldingsReport {
  /** ActiveLayout.moved of the member's layout. */
  readonly moved: number;
  /** The shards that its backup lacked. Null stands for all. */
  readonly lacking: ShardSet | null;
  /** It has no rows left that belong to other nodes: no restored rows, hints or orphaned rows. */
  readonly hasHandedOver: boolean;
}

export const HOLDINGS = controlMessage({
  id: 53,
  name: "holdings",
  onDiskFull: "nothing-stored",
  request: noFields,
  response: wireStruct<HoldingsReport>({
    moved: count,
    lacking: nullable(shardSet),
    hasHandedOver: boolean,
  }),
});

export const ACCEPT_GAPS = controlMessage({
  id: 54,
  name: "acceptGaps",
  onDiskFull: "maybe-stored",
  request: noFields,
  response: noFields,
});
