/** The peer messages that send a large value ahead of its record (docs/internals/protocol/data-messages.md). */

import { controlMessage } from "../../cluster/peers/wire/control-message.ts";
import { PeerError, type WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { badField, readBoolean, readBytes, readInt } from "../../cluster/peers/wire/wire-read.ts";
import { flag, noFields, single } from "../../cluster/peers/wire/wire-struct.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { Key } from "../../core/base/key.ts";
import { PIECE_BYTES, VALUE_BYTES_MAX } from "../../core/base/limits.ts";
import { decodeKey } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import { valueName } from "./piece-messages.ts";

/** False if the receiver falls behind, and the sender is to stop pushing. */
export const PUSH_RESPONSE = single("keepsUp", flag);

export const PUSH = dataMessage({
  id: 64,
  name: "push",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  layout: "none",
  showsRows: false,
  request: { encode: encodePush, decode: decodePush },
  response: PUSH_RESPONSE,
});

export const PUSH_ABORT = controlMessage({
  id: 65,
  name: "pushAbort",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  request: single("name", valueName),
  response: noFields,
});

export interface Push {
  /** Of the sender's file. */
  readonly name: string;
  readonly key: Key;
  /** The receiver is expected to coordinate the put, and pushes the value on to the other owners. */
  readonly relays: boolean;
  readonly number: number;
  /** Fewer than PIECE_BYTES end the value. */
  readonly bytes: Uint8Array;
}

export function encodePush({ name, key, relays, number, bytes }: Push): WireFields {
  return [valueName.write(name), key.namespace, key.text, relays, number, bytes];
}

/** The bytes are a view of the request. @throws PeerError refused `bad_message` */
function decodePush(fields: WireFields, hasher: Hasher): Push {
  const number = readInt(fields, 4, "number", 0, VALUE_BYTES_MAX / PIECE_BYTES - 1);
  const bytes = readBytes(fields, 5, "bytes", PIECE_BYTES);
  if (bytes.length < (number === 0 ? PIECE_BYTES : 1)) {
    throw badField("bytes", "a piece of a large value");
  }
  return {
    name: valueName.read(fields, 0, "name"),
    key: decodeKey(hasher, fields, 1),
    relays: readBoolean(fields, 3, "relays"),
    number,
    bytes,
  };
}

/** The sender stops pushing, and the receiver fetches the rest when the record comes. */
export function pushRefused(reason: string): PeerError {
  return new PeerError("refused", "push_refused", `Cannot accept a pushed piece: ${reason}`);
}
