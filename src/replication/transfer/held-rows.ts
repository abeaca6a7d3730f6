/**
 * `manyHeldRows` asks an owner which of these rows it lacks. It is the batch form of `held` (handoff/held.ts).
 *
 *     manyHeldRows   [version, [ns, key, head, ns, key, head, ..]]   -> [lacking ..]     indexes, ascending
 */
import { PeerError, type WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { readArray, readInt } from "../../cluster/peers/wire/wire-read.ts";
import { int, plain, wireStruct } from "../../cluster/peers/wire/wire-struct.ts";
import { equalBytes, isBytes } from "../../core/base/bytes.ts";
import type { Key } from "../../core/base/key.ts";
import { ANTI_ENTROPY_MESSAGE_BYTES, ORPHANED_ROWS_AT_ONCE } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { decodeKey, readHead } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import { holdsDurably } from "../replica/rows.ts";
import { ShardSet } from "../replica/shard-set.ts";
import { routeOf } from "../routing/route.ts";
import type { Peer } from "./exchange-records.ts";
import { compareNames, FIRST_ROW } from "./row-run.ts";
import { readRun } from "./run-source.ts";
import { refuseIfStopping, type TransferParts } from "./transfer-parts.ts";

/** A scan is cheaper than lookups while it wants one row in this many. */
const SCAN_SPARSEST = 12;
/** Fewer rows are looked up, because a scan would not pay. */
export const HELD_RUN_ROWS_MIN = 32;

export interface HeldRowsRequest {
  readonly layoutVersion: number;
  /** Namespace, key and head of each row. The handler decodes them in slices, so that requests can run in between. */
  readonly flat: WireFields;
}

export const MANY_HELD_ROWS = dataMessage({
  id: 68,
  name: "manyHeldRows",
  onDiskFull: "nothing-stored",
  layout: "same-version",
  showsRows: true,
  request: wireStruct<HeldRowsRequest>({
    layoutVersion: int(1),
    flat: plain((fields, at) => readArray(fields, at, "rows", 3 * ORPHANED_ROWS_AT_ONCE)),
  }),
  response: { encode: (lacking: readonly number[]) => lacking, decode: decodeLacking },
});

export interface RowHead {
  readonly key: Key;
  /** Encoded by record-codec.ts. */
  readonly head: Uint8Array;
}

/** The rows that the owner lacks. It holds all others durably. @throws PeerError */
export async function askLacking<Row extends RowHead>(
  owner: Peer,
  rows: readonly Row[],
): Promise<readonly Row[]> {
  const flat = rows.flatMap(({ key, head }) => [key.namespace, key.text, head]);
  const request = { layoutVersion: owner.head.layoutVersion, flat };
  const response = await owner.ask(MANY_HELD_ROWS, MANY_HELD_ROWS.request.encode(request));
  return decodeLacking(response, request).map((index) => rows[index] as Row);
}

function decodeLacking(fields: WireFields, { flat }: HeldRowsRequest): readonly number[] {
  return fields.map((_, at) => readInt(fields, at, "lacking", 0, flat.length / 3 - 1));
}

/** REQUIRES: this node holds the requester's layout. @throws PeerError, BadMessageError */
export async function handleHeldRows(
  parts: TransferParts,
  { flat }: HeldRowsRequest,
  layout: ActiveLayout,
): Promise<readonly number[]> {
  const { r, trees } = parts;
  const indexes = Array.from({ length: Math.ceil(flat.length / 3) }, (_, index) => index);
  const keys: Key[] = [];
  const shards = new ShardSet();
  let rowsInShards = 0;
  await r.scheduler.inSlices("handoff", indexes, (slice) => {
    for (const index of slice) {
      const key = decodeKey(r.env.hasher, flat, 3 * index);
      const route = routeOf(layout, key);
      if (route?.owners.all.includes(r.self) !== true)
        throw new PeerError("refused", "not_home", "This node does not own a requested row");
      keys.push(key);
      if (shards.has(route.policy, route.partition)) continue;
      shards.add(route.policy, route.partition, layout.partitions);
      rowsInShards += trees.rowsIn(route.policy, route.partition) ?? 0;
    }
  });
  const isDense = rowsInShards * SCAN_SPARSEST >= r.store.usage().rows;
  const heads = isDense ? await headsOfRun(parts, layout, keys, shards) : [];
  const others = indexes.filter((at) => {
    const own = heads[at];
    const given = flat[3 * at + 2];
    return !(own && isBytes(given) && equalBytes(own, given));
  });
  const lacking: number[] = [];
  await r.store.readAhead.rows(others, "read", (at) => keys[at] as Key);
  await r.scheduler.inSlices("handoff", others, (slice) => {
    refuseIfStopping(parts);
    for (const index of slice)
      if (!holdsDurably(r, keys[index] as Key, readHead(flat, 3 * index + 2))) lacking.push(index);
  });
  // If shards have moved meanwhile, this node may be about to drop the rows itself.
  if (r.membership.layout()?.moved !== layout.moved)
    throw new PeerError("refused", "not_ready", "The owners of the rows may have changed");
  return lacking;
}

/** If the keys are a run in key order, the heads of those that one scan finds durable and with intact values. */
async function headsOfRun(
  parts: TransferParts,
  layout: ActiveLayout,
  keys: readonly Key[],
  shards: ShardSet,
): Promise<readonly (Uint8Array | undefined)[]> {
  const isSorted = keys.every((key, at) => compareNames(keys[at - 1] ?? FIRST_ROW, key) < 0);
  if (!isSorted || keys.length < (parts.r.runRows ?? HELD_RUN_ROWS_MIN)) return [];
  const limits = { rowsMax: keys.length, bytesMax: ANTI_ENTROPY_MESSAGE_BYTES };
  const wanted = { start: keys[0] as Key, shards, content: "bodies", ...limits } as const;
  // After damage, the keys are looked up instead.
  const { rows } = await readRun(parts, layout, wanted, "handoff").catch((error) =>
    error instanceof PeerError ? { rows: [] } : Promise.reject(error),
  );
  let at = 0;
  return keys.map((key) => {
    for (let row = rows[at]; row !== undefined; row = rows[++at]) {
      const order = compareNames({ namespace: row.namespace, bytes: row.keyBytes }, key);
      if (order >= 0) return order === 0 ? row.head : undefined;
    }
    return undefined;
  });
}
