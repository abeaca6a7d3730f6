/** The peer message that fetches a piece of a large value (docs/internals/protocol/data-messages.md). */
import {
  type MessageContext,
  type MessageHandlers,
  type MessageKind,
  PeerError,
  type WireFields,
} from "../../cluster/peers/wire/peer-channel.ts";
import { readBytes } from "../../cluster/peers/wire/wire-read.ts";
import {
  exactBytes,
  flag,
  int,
  mapped,
  optional,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import { bytesToHex, hexToBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import {
  PIECE_BYTES,
  READ_VALUE_KEPT_MAX_MS,
  REQUEST_TIMEOUT_DEFAULT_MS,
  VALUE_BYTES_MAX,
} from "../../core/base/limits.ts";
import { LAST_RANK } from "../../core/collections/semaphore.ts";
import { LARGE_NAME_BYTES } from "../../core/records/large-value.ts";
import type { LargeValue } from "../../core/records/version.ts";
import { OpenFilesError } from "../../env/files.ts";
import { DamagedValueError } from "../../storage/contract/large-values.ts";
import { badMessage } from "../messages/data-messages.ts";
import { dataMessage, type Guard } from "../messages/declaration.ts";
import { travelMs } from "../messages/travel-time.ts";
import type { Needs } from "../replica/context.ts";

type Deps = Needs<"channel" | "env" | "membership" | "store" | "underWay">;

/** The file is gone or damaged. Another node may have the value. */
const VALUE_GONE = "value_gone";
/** The transfers that usually share a link: those to the other two owners. */
export const TRANSFERS_PER_LINK = 2;
/** Attempts for one piece, or one poll. */
export const PIECE_TRIES = 3;

export interface Piece {
  /** The node that holds the value. */
  readonly node: NodeId;
  readonly value: LargeValue;
  readonly at: number;
  /** At most PIECE_BYTES. REQUIRES: the value has that many from `at` on. */
  readonly length: number;
  /** How long the holder is to keep the value for the next piece, even if it is replaced. */
  readonly keepMs: number;
  /** No request of a client waits for it. */
  readonly isBackground?: boolean | undefined;
  /** Its place in the queue for the link, lowest first. Default: 0. */
  readonly rank?: number;
  /** From when it leaves that queue. Default: pieceTimeoutMs. */
  readonly timeoutMs?: number | undefined;
}

interface PieceRequest extends Pick<Piece, "at" | "length" | "keepMs" | "isBackground"> {
  readonly name: string;
  /** Asks for null instead if the holder has pushed the piece. */
  readonly unlessPushed: boolean;
}

/** The name of a value's file. */
export const valueName = mapped(exactBytes(LARGE_NAME_BYTES), bytesToHex, hexToBytes);

export const PIECE = dataMessage({
  id: 9,
  name: "piece",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  // A peer knows a file's name only from a record or a piece that this node has sent.
  layout: "none",
  showsRows: false,
  request: wireStruct<PieceRequest>({
    name: valueName,
    at: int(0, VALUE_BYTES_MAX),
    length: int(1, PIECE_BYTES),
    keepMs: int(0, READ_VALUE_KEPT_MAX_MS),
    unlessPushed: flag,
    isBackground: optional(flag),
  }),
  response: {
    encode: (piece: Uint8Array | null) => [piece],
    decode: (fields, asked: PieceRequest) =>
      asked.unlessPushed ? bytesUnlessPushed(fields, asked) : bytesOf(fields, asked),
  },
});

/** The caller owns the bytes and may free them. @throws PeerError, refused VALUE_GONE when the file is gone. */
export async function askPiece(r: Deps, piece: Piece, endMs: number): Promise<Uint8Array> {
  return bytesOf(await ask(r, piece, endMs, false), piece);
}

/** As askPiece, but null if the holder has pushed the piece to this node. */
export async function askUnlessPushed(
  r: Deps,
  piece: Piece,
  endMs: number,
): Promise<Uint8Array | null> {
  return bytesUnlessPushed(await ask(r, piece, endMs, true), piece);
}

function ask(r: Deps, piece: Piece, endMs: number, unlessPushed: boolean): Promise<WireFields> {
  const { node, value, at, length, keepMs, isBackground } = piece;
  const { pieces, backgroundPieces } = r.underWay.linkTo(node);
  const send = async (): Promise<WireFields> => {
    const allowedMs = piece.timeoutMs ?? pieceTimeoutMs(r, node);
    const timeoutMs = Math.min(allowedMs, endMs - r.env.clock.monotonicMs());
    if (timeoutMs <= 0)
      throw new PeerError("unreachable", "expired", "No time is left to fetch it");
    const request = { name: value.name, at, length, keepMs, unlessPushed, isBackground };
    return await sendInWindow(r, node, PIECE, PIECE.request.encode(request), timeoutMs);
  };
  if (isBackground === true) return backgroundPieces.take(() => pieces.take(send, LAST_RANK));
  return pieces.take(send, piece.rank);
}

function bytesUnlessPushed(response: WireFields, piece: Pick<Piece, "length">): Uint8Array | null {
  return response[0] === null ? null : bytesOf(response, piece);
}

function bytesOf(response: WireFields, { length }: Pick<Piece, "length">): Uint8Array {
  const bytes = readBytes(response, 0, "piece", length);
  if (bytes.length !== length) throw badMessage("a piece that is too short");
  return bytes;
}

/** How many pieces of one value may now be in transit to or from the node. */
export function windowOf(r: Needs<"membership" | "underWay">, node: NodeId): number {
  return r.underWay.linkTo(node).window.size(r.membership.roundTripMs(node));
}

/** Enough for a piece behind a full window on a slow link. A whole value has no timeout while its pieces arrive. */
export function pieceTimeoutMs(r: Needs<"membership" | "underWay">, node: NodeId): number {
  const queuedBytes = TRANSFERS_PER_LINK * windowOf(r, node) * PIECE_BYTES;
  return REQUEST_TIMEOUT_DEFAULT_MS + Math.ceil(travelMs(queuedBytes));
}

/** Sends a message that moves one piece, and adjusts the node's window to the time that it took. @throws PeerError */
export async function sendInWindow(
  r: Deps,
  node: NodeId,
  kind: MessageKind,
  fields: WireFields,
  timeoutMs = pieceTimeoutMs(r, node),
): Promise<WireFields> {
  const { clock } = r.env;
  const sentMs = clock.monotonicMs();
  try {
    return await r.channel.send(node, kind, fields, { timeoutMs, queue: "direct" });
  } finally {
    const { window } = r.underWay.linkTo(node);
    window.observe(sentMs, clock.monotonicMs(), r.membership.roundTripMs(node));
  }
}

export function pieceHandlers(r: Deps, guard: Guard): MessageHandlers {
  return [guard.serve(PIECE, (request, context) => givePiece(r, request, context))];
}

async function givePiece(
  r: Deps,
  { name, at, length, keepMs, unlessPushed, isBackground }: PieceRequest,
  { from, whenEncoded }: MessageContext,
): Promise<Uint8Array | null> {
  const value: LargeValue = { name, node: null };
  r.underWay.noteFetch(from, value, r.env.clock.monotonicMs(), keepMs, unlessPushed);
  // A record is small, and overtakes the pieces that were pushed before it. They must not cross the link twice.
  const pushed = unlessPushed ? r.underWay.pushedTo(from, value) : undefined;
  const accepted = pushed?.pieces[at / PIECE_BYTES];
  if (accepted !== undefined && (await accepted)) return null;
  try {
    const waiter = unlessPushed ? "replica" : "client";
    const priority = isBackground === true ? "transfer-values" : waiter;
    const piece = r.underWay.recent.take(value, at, length, priority);
    whenEncoded?.(piece.release);
    return await piece.bytes;
  } catch (error) {
    throw asGone(error);
  }
}

/** Turns a DamagedValueError into VALUE_GONE and an OpenFilesError into `overloaded`. Other errors pass. */
function asGone(error: unknown): unknown {
  if (error instanceof OpenFilesError)
    return new PeerError("refused", "overloaded", error.message, { cause: error });
  if (!(error instanceof DamagedValueError)) return error;
  const message = `${error.message}: another owner may have it`;
  return new PeerError("refused", VALUE_GONE, message, { cause: error });
}

export function isTransient(error: unknown): boolean {
  return error instanceof PeerError && (error.outcome !== "refused" || error.code === "overloaded");
}
