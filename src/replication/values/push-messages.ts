/** The peer messages that send a large value ahead of its record (docs/internals/protocol/data-messages.md). */

import { controlMessage } from "../../cluster/peers/wire/control-message.ts";
import { PeerError, type WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { badField, readBoolean, readBytes, readInt } from "../../cluster/peers/wire/wire-read.ts";
import { flag, noFields, single } from "../../cluster/peers/wire/wire-struct.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { Key } from "../../core/base/key.ts";
import { PIECE_BYTES, VALUE_BYTES_MAX } from "../../core/base/limits.ts";
import type { Consistency } from "../../core/layout/consistency.ts";
import { decodeKey } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import { consistency } from "../messages/forward-message.ts";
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

export const PUSH_END_RESPONSE = single("isDelivered", flag);

/** Asks the receiver to fetch the rest of a complete upload. The sender repeats it until the response is true. */
export const PUSH_END = dataMessage({
  id: 66,
  name: "pushEnd",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  layout: "none",
  showsRows: false,
  request: {
    encode: ({ name, key, relays, ...end }: PushEnd): WireFields => {
      const start = [valueName.write(name), key.namespace, key.text, relays];
      return [...start, end.valueBytes, consistency.write(end.consistency)];
    },
    decode: (fields: WireFields, hasher: Hasher): PushEnd => ({
      ...decodeStart(fields, hasher),
      valueBytes: readInt(fields, 4, "valueBytes", PIECE_BYTES + 1, VALUE_BYTES_MAX),
      consistency: consistency.read(fields, 5, "consistency"),
    }),
  },
  response: PUSH_END_RESPONSE,
});

export interface PushStart {
  /** Of the sender's file. */
  readonly name: string;
  readonly key: Key;
  /** The receiver is expected to coordinate the put, and pushes the value on to the other owners. */
  readonly relays: boolean;
}

export interface PushEnd extends PushStart {
  readonly valueBytes: number;
  /** Of the put. A receiver that relays waits for this quorum. */
  readonly consistency: Consistency;
}

export interface Push extends PushStart {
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
  return { ...decodeStart(fields, hasher), number, bytes };
}

function decodeStart(fields: WireFields, hasher: Hasher): PushStart {
  return {
    name: valueName.read(fields, 0, "name"),
    key: decodeKey(hasher, fields, 1),
    relays: readBoolean(fields, 3, "relays"),
  };
}

/** The sender stops pushing, and the receiver fetches the rest when the record comes. */
export function pushRefused(reason: string): PeerError {
  return new PeerError("refused", "push_refused", `Cannot accept a pushed piece: ${reason}`);
}
