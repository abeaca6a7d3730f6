/**
 * `heldRows` asks an owner which of these rows it lacks. It is the batch form of `held` (handoff/held.ts).
 *
 *     heldRows       [version, [ns, key, head, ns, key, head, ..]]   -> [lacking ..]     indexes, ascending
 *     manyHeldRows   the same, for more rows than released versions accept
 */
import { type MessageKind, PeerError, type WireFields } from "../../cluster/peers/peer-channel.ts";
import { readArray, readBytes, readInt } from "../../cluster/peers/wire-read.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { Key } from "../../core/base/key.ts";
import { ORPHANED_ROWS_AT_ONCE } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { decodeKey, readHead } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import { holdsDurably } from "../replica/rows.ts";
import { routeOf } from "../routing/route.ts";
import type { Peer } from "./exchange-records.ts";
import { refuseIfStopping, type TransferParts } from "./transfer-parts.ts";

export interface HeldRowsRequest {
  readonly layoutVersion: number;
  readonly rows: readonly RowHead[];
}

const DECLARATION = {
  layout: "same-version",
  showsRows: true,
  request: { encode: encodeRequest, decode: decodeRequest },
  response: { encode: (lacking: readonly number[]) => lacking, decode: decodeLacking },
} as const;

export const HELD_ROWS = dataMessage({
  id: 38,
  name: "heldRows",
  onDiskFull: "nothing-stored",
  ...DECLARATION,
});

export const MANY_HELD_ROWS = dataMessage({
  id: 68,
  name: "manyHeldRows",
  onDiskFull: "nothing-stored",
  ...DECLARATION,
});

/** The most rows of a `heldRows` message. */
export const HELD_ROWS_MAX = 32;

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
  try {
    return await ask(owner, MANY_HELD_ROWS, rows);
  } catch (error) {
    if (!isReleasedOwner(error)) throw error;
  }
  const lacking: Row[] = [];
  for (let at = 0; at < rows.length; at += HELD_ROWS_MAX) {
    lacking.push(...(await ask(owner, HELD_ROWS, rows.slice(at, at + HELD_ROWS_MAX))));
  }
  return lacking;
}

/** The owner runs a version without `manyHeldRows`. It is asked again in smaller messages. */
export function isReleasedOwner(error: unknown): boolean {
  return error instanceof PeerError && error.code === "unknown_kind";
}

async function ask<Row extends RowHead>(
  owner: Peer,
  kind: MessageKind,
  rows: readonly Row[],
): Promise<readonly Row[]> {
  const request = { layoutVersion: owner.head.layoutVersion, rows };
  const response = await owner.ask(kind, encodeRequest(request));
  return decodeLacking(response, request).map((index) => rows[index] as Row);
}

function encodeRequest({ layoutVersion, rows }: HeldRowsRequest): WireFields {
  return [layoutVersion, rows.flatMap(({ key, head }) => [key.namespace, key.text, head])];
}

/** The handler decodes the heads, in slices. */
function decodeRequest(fields: WireFields, hasher: Hasher): HeldRowsRequest {
  const flat = readArray(fields, 1, "rows", 3 * ORPHANED_ROWS_AT_ONCE);
  const rows: RowHead[] = [];
  for (let at = 0; at < flat.length; at += 3) {
    rows.push({
      key: decodeKey(hasher, flat, at),
      head: readBytes(flat, at + 2, "head", Number.MAX_SAFE_INTEGER),
    });
  }
  return { layoutVersion: readInt(fields, 0, "layoutVersion", 1, Number.MAX_SAFE_INTEGER), rows };
}

function decodeLacking(fields: WireFields, { rows }: HeldRowsRequest): readonly number[] {
  return fields.map((_, at) => readInt(fields, at, "lacking", 0, rows.length - 1));
}

/** REQUIRES: this node holds the requester's layout. @throws PeerError, BadMessageError */
export async function handleHeldRows(
  { r, isStopping }: TransferParts,
  { rows }: HeldRowsRequest,
  layout: ActiveLayout,
): Promise<readonly number[]> {
  const lacking: number[] = [];
  await r.threadShare.inSlices([...rows.entries()], (slice) => {
    refuseIfStopping({ isStopping });
    // If shards have moved while the slice waited, this node may be about to drop the rows itself.
    if (r.membership.layout()?.moved !== layout.moved) {
      throw new PeerError("refused", "not_ready", "The owners of the rows may have changed");
    }
    for (const [index, { key, head }] of slice) {
      if (routeOf(layout, key)?.owners.all.includes(r.self) !== true) {
        throw new PeerError("refused", "not_home", "This node does not own a requested row");
      }
      if (!holdsDurably(r, key, readHead([head], 0))) lacking.push(index);
    }
  });
  return lacking;
}
