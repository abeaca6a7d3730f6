/**
 * `held` asks whether an owner's row covers a hint (docs/internals/protocol/data-messages.md). A read would not do: it
 * includes the hints that the owner keeps for others, and does not identify the database that responds.
 */
import { messageKind, type WireFields } from "../../cluster/peers/peer-channel.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { Key } from "../../core/base/key.ts";
import { encodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { decodeAck, decodeAddress, encodeAck, readHead } from "../messages/data-messages.ts";

export const HELD = messageKind(8, "held", "nothing-stored");

/** Sends only the head: an owner that covers the dots has had their values. */
export function encodeHeldRequest(
  layoutVersion: number,
  key: Key,
  record: CausalRecord,
): WireFields {
  return [layoutVersion, key.namespace, key.text, encodeHead(record)];
}

/** @throws PeerError refused `bad_message` */
export function decodeHeldRequest(hasher: Hasher, fields: WireFields) {
  return { ...decodeAddress(hasher, fields), record: readHead(fields, 3) };
}

/** `generations` is as in an ack, or null if the record is not held. */
export function encodeHeldResponse(generations: readonly number[] | null): WireFields {
  return generations === null ? [null] : encodeAck(generations);
}

/** @throws PeerError refused `bad_message`, which the caller treats as no response. */
export function decodeHeldResponse(fields: WireFields, owners: number): readonly number[] | null {
  return fields[0] === null ? null : decodeAck(fields, owners);
}
