/** The fields of the peer messages about hints (docs/internals/protocol/data-messages.md). */
import type { WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { readInt } from "../../cluster/peers/wire/wire-read.ts";
import { list, nodeId, single, wireStruct } from "../../cluster/peers/wire/wire-struct.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { COPIES_MAX } from "../../core/base/limits.ts";
import { ACK, addressed, decodeWrite, WRITE, type WriteMessage } from "./data-messages.ts";
import { dataMessage } from "./declaration.ts";

const HINTS_MAX = 1024;

export const HINT = dataMessage({
  id: 6,
  name: "hint",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  layout: "key-owners",
  showsRows: false,
  expires: true,
  request: {
    encode: (hint: HintMessage) => encodeHint(WRITE.request.encode(hint), hint.target, hint.needed),
    decode: (fields, hasher, from) => ({
      ...decodeWrite(hasher, fields, from),
      target: nodeId.read(fields, 5, "target"),
      needed: readInt(fields, 6, "needed", 1, COPIES_MAX),
    }),
  },
  response: ACK,
});

/** `write`: the result of encodeWrite, so that the record is encoded once for all receivers. */
export function encodeHint(write: WireFields, target: NodeId, needed: number): WireFields {
  return [...write, target, needed];
}

/** A record that the receiver keeps for `target`, an absent owner. */
export interface HintMessage extends WriteMessage {
  readonly target: NodeId;
  /** The put's W: that many owners must hold the record before the hint may be dropped. */
  readonly needed: number;
}

/** Asks for which owners the receiver keeps hints of the key. */
export const HINTS = dataMessage({
  id: 7,
  name: "hints",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  layout: "key-owners",
  showsRows: false,
  request: addressed(wireStruct({})),
  response: single("targets", list(nodeId, HINTS_MAX)),
});
