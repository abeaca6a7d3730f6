/** `rowRun` returns an owner's durable rows of some shards in key order, which is their order on disk. */
import { readArray } from "../../cluster/peers/wire/wire-read.ts";
import {
  boolean,
  bytes,
  count,
  int,
  nullable,
  optional,
  ordinal,
  struct,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import { compareBytes } from "../../core/base/bytes.ts";
import type { ActorId } from "../../core/base/ids.ts";
import { ANTI_ENTROPY_MESSAGE_BYTES, KEY_BYTES_MAX, RUN_ROWS_MAX } from "../../core/base/limits.ts";
import type { RowName, RunScan } from "../../storage/contract/record-store.ts";
import { actorId } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import { type ShardSet, shardSet } from "../replica/shard-set.ts";
import { decodeShardRows, NAMESPACE_MAX, type ShardRow } from "./shard-rows.ts";

export const FIRST_ROW: RowName = { namespace: 0, bytes: new Uint8Array(0) };

export interface RunRequest {
  readonly layoutVersion: number;
  /** Requests with the same number get consecutive pages, so several can be in flight. 0 asks for a single page. */
  readonly stream: number;
  /** Where the stream begins, if the source does not know it. */
  readonly start: RowName;
  readonly shards: ShardSet;
  readonly content: RunScan["content"];
  /** 0 asks only for the counts. */
  readonly rowsMax: number;
  readonly bytesMax: number;
  /** Leaves out the rows that the source has written after this sequence. */
  readonly untilSequence?: number | undefined;
}

/** It proves that the source holds these rows, but never that it has no others: damage can hide some. */
export interface RunPage {
  readonly database: ActorId;
  /** The source's rows in the shards and in all. The former is only an estimate unless `isCounted`. */
  readonly rowsInShards: number;
  readonly rowsInTable: number;
  readonly bytesInTable: number;
  readonly isCounted: boolean;
  /** Where this page and the next one begin. Null after the last row. */
  readonly start: RowName | null;
  readonly next: RowName | null;
  readonly rows: readonly ShardRow[];
  /** The source's newest sequence. */
  readonly sequence: number;
}

const rowName = struct<RowName>({ namespace: int(0, NAMESPACE_MAX), bytes: bytes(KEY_BYTES_MAX) });

export const ROW_RUN = dataMessage({
  id: 97,
  name: "rowRun",
  onDiskFull: "nothing-stored",
  layout: "same-version",
  showsRows: true,
  recheck: true,
  request: wireStruct<RunRequest>({
    layoutVersion: int(1),
    stream: count,
    start: rowName,
    shards: shardSet,
    content: ordinal(["heads", "bodies"]),
    rowsMax: int(0, RUN_ROWS_MAX),
    bytesMax: int(1, ANTI_ENTROPY_MESSAGE_BYTES),
    untilSequence: optional(count),
  }),
  response: wireStruct<RunPage>({
    database: actorId,
    rowsInShards: count,
    rowsInTable: count,
    bytesInTable: count,
    isCounted: boolean,
    start: nullable(rowName),
    next: nullable(rowName),
    rows: {
      write: (rows) => [
        rows.flatMap(({ namespace, keyBytes, head }) => [namespace, keyBytes, head]),
        rows.map(({ body }) => body),
      ],
      read: (fields, at, name) => {
        const lists = readArray(fields, at, name, 2);
        const bodies = readArray(lists, 1, "bodies", RUN_ROWS_MAX);
        return decodeShardRows(readArray(lists, 0, name, 3 * RUN_ROWS_MAX), bodies);
      },
    },
    sequence: count,
  }),
});

export function compareNames(a: RowName, b: RowName): number {
  return a.namespace - b.namespace || compareBytes(a.bytes, b.bytes);
}
