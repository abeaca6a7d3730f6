/** The peer message that fetches a piece of a large value (docs/internals/protocol/data-messages.md). */
import {
  type MessageContext,
  type MessageHandlers,
  messageKind,
  PeerError,
  type WireFields,
} from "../../cluster/peers/peer-channel.ts";
import { badField, readBytes, readInt } from "../../cluster/peers/wire-read.ts";
import { bytesToHex, hexToBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import {
  PIECE_BYTES,
  READ_VALUE_KEPT_MAX_MS,
  REQUEST_TIMEOUT_DEFAULT_MS,
  VALUE_BYTES_MAX,
} from "../../core/base/limits.ts";
import { LARGE_NAME_BYTES } from "../../core/records/large-value.ts";
import type { LargeValue } from "../../core/records/version.ts";
import { OpenFilesError } from "../../env/files.ts";
import { DamagedValueError } from "../../storage/contract/large-values.ts";
import { badMessage } from "../messages/data-messages.ts";
import { travelMs } from "../messages/travel-time.ts";
import type { Needs } from "../replica/context.ts";
import { RecentPieces } from "./recent-pieces.ts";

type Deps = Needs<"channel" | "env" | "store" | "underWay">;

export const PIECE = messageKind(9, "piece", "nothing-stored");
/** The file is gone or damaged. Another node may have the value. */
const VALUE_GONE = "value_gone";
/** The timeout of one piece, enough for a slow link. A whole value has none as long as pieces arrive. */
const PIECE_TIMEOUT_MS = REQUEST_TIMEOUT_DEFAULT_MS + Math.ceil(travelMs(PIECE_BYTES));
/** The holder keeps a value this long after each piece, which covers the retries of the next one. */
export const FETCHED_VALUE_KEPT_MS = 4 * PIECE_TIMEOUT_MS;

export interface Piece {
  /** The node that holds the value. */
  readonly node: NodeId;
  readonly value: LargeValue;
  readonly at: number;
  /** At most PIECE_BYTES. REQUIRES: the value has that many from `at` on. */
  readonly length: number;
  /** How long the holder is to keep the value for the next piece, even if it is replaced. */
  readonly keepMs: number;
}

/** The caller owns the bytes and may free them. @throws PeerError, refused VALUE_GONE when the file is gone. */
export async function askPiece(r: Deps, piece: Piece, endMs: number): Promise<Uint8Array> {
  const { node, value, at, length, keepMs } = piece;
  return r.underWay.semaphoresOf(node).pieces.take(async () => {
    const timeoutMs = Math.min(PIECE_TIMEOUT_MS, endMs - r.env.clock.monotonicMs());
    if (timeoutMs <= 0)
      throw new PeerError("unreachable", "expired", "No time is left to fetch it");
    const fields = [hexToBytes(value.name), at, length, keepMs];
    const response = await r.channel.send(node, PIECE, fields, { timeoutMs, lane: "direct" });
    const bytes = readBytes(response, 0, "piece", length);
    if (bytes.length !== length) throw badMessage("a piece that is too short");
    return bytes;
  });
}

/** No layout check is needed: a peer knows a file's name only from a record that this node has sent. */
export function pieceHandlers(r: Deps): MessageHandlers {
  const recent = new RecentPieces(r.store);
  return [[PIECE, (fields, context) => givePiece(r, recent, fields, context)]];
}

async function givePiece(
  r: Deps,
  recent: RecentPieces,
  fields: WireFields,
  { from, whenEncoded }: MessageContext,
): Promise<WireFields> {
  const name = readBytes(fields, 0, "name", LARGE_NAME_BYTES);
  if (name.length !== LARGE_NAME_BYTES) throw badField("name", `${LARGE_NAME_BYTES} bytes`);
  const at = readInt(fields, 1, "at", 0, VALUE_BYTES_MAX);
  const length = readInt(fields, 2, "length", 1, PIECE_BYTES);
  const keepMs = readInt(fields, 3, "keepMs", 0, READ_VALUE_KEPT_MAX_MS);
  const value: LargeValue = { name: bytesToHex(name), node: null };
  r.underWay.noteFetch(from, value, r.env.clock.monotonicMs(), keepMs);
  try {
    const piece = recent.take(value, at, length);
    whenEncoded?.(piece.release);
    return [await piece.bytes];
  } catch (error) {
    throw asGone("refused", error);
  }
}

/** Turns a DamagedValueError into VALUE_GONE and an OpenFilesError into `overloaded`. Other errors pass. */
export function asGone(outcome: "refused" | "unreachable", error: unknown): unknown {
  if (error instanceof OpenFilesError)
    return new PeerError(outcome, "overloaded", error.message, { cause: error });
  if (!(error instanceof DamagedValueError)) return error;
  const message = `${error.message}: another owner may have it`;
  return new PeerError(outcome, VALUE_GONE, message, { cause: error });
}
