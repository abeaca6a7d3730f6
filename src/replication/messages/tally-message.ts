/** The peer message `tally`: a replica's summary of a range of keys (docs/internals/counting.md). */

import {
  boolean,
  bytes,
  count,
  exactBytes,
  flat,
  int,
  nullable,
  ordinal,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import { PARTITIONS_MAX, TALLY_ROWS_MAX } from "../../core/base/limits.ts";
import { CONFLICT_POLICIES, type ConflictPolicy } from "../../core/records/conflict.ts";
import { DIGEST_BYTES } from "../../storage/contract/row-digest.ts";
import type { ScanMessage } from "./data-messages.ts";
import { dataMessage } from "./declaration.ts";

export interface TallyMessage extends Pick<ScanMessage, "namespace" | "start" | "end"> {
  readonly layoutVersion: number;
  /** The tally ends soon after it has read this many rows. */
  readonly limit: number;
  /** The coordinator's time, which decides what has expired. */
  readonly atMs: number;
  readonly conflict: ConflictPolicy;
}

export interface ShardTally {
  readonly partition: number;
  /** The keys that a list would show, if every owner had these rows. */
  readonly live: number;
  /** Of the keys and heads of all rows that are not dead. Null if some row does not decide its key. */
  readonly digest: Uint8Array | null;
}

export interface TallyResponse {
  /** Leaves out the shards in which all rows are dead. */
  readonly shards: readonly ShardTally[];
  /** The tally reaches up to this key, inclusive. Null if it covers the whole range. */
  readonly lastKey: Uint8Array | null;
  /** As in a scan. */
  readonly rebuilding: boolean;
}

/** Since cluster version 9. */
export const TALLY = dataMessage({
  id: 130,
  name: "tally",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  layout: "range-owners",
  showsRows: true,
  recheck: true,
  request: wireStruct<TallyMessage>({
    layoutVersion: int(1),
    namespace: int(1, 0xffff_ffff),
    start: bytes(1024),
    end: nullable(bytes(1024)),
    limit: int(1, TALLY_ROWS_MAX),
    atMs: count,
    conflict: ordinal(CONFLICT_POLICIES),
  }),
  response: wireStruct<TallyResponse>({
    shards: flat<ShardTally>(
      {
        partition: int(0, PARTITIONS_MAX - 1),
        live: count,
        digest: nullable(exactBytes(DIGEST_BYTES)),
      },
      PARTITIONS_MAX,
    ),
    lastKey: nullable(bytes(1024)),
    rebuilding: boolean,
  }),
});
