/** Codecs of the reaping messages, whose fields are described in docs/internals/protocol/reaping.md. */
import type { WireFields, WireValue } from "../../cluster/peers/wire/peer-channel.ts";
import { readArray, readBytes, readInt } from "../../cluster/peers/wire/wire-read.ts";
import {
  count,
  flat,
  int,
  list,
  text,
  unusedNumber,
  type WireField,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { ActorId, PartitionId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { MEMBERS_MAX, PARTITIONS_MAX, REAP_KEYS_MAX, STAMP_MAX } from "../../core/base/limits.ts";
import { REAP_RESPONSES, type ReapResponse } from "../../core/records/reap.ts";
import type { Stamp } from "../../core/records/version.ts";
import { DIGEST_BYTES } from "../../storage/contract/row-digest.ts";
import { actorId, badMessage, decodeAddress } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import type { Horizon } from "./horizons.ts";

export const REAP_ASK = dataMessage({
  id: 48,
  name: "reapAsk",
  onDiskFull: "nothing-stored",
  layout: "own-version",
  showsRows: false,
  request: { encode: encodeReap, decode: decodeReap },
  response: bytePerItem("answers", (name: ReapResponse) => REAP_RESPONSES[name], responseOf),
});

/** Removed rows stay removed when there is no space for a shorter context. */
export const REAP_DO = dataMessage({
  id: 49,
  name: "reapDo",
  onDiskFull: "maybe-stored",
  skipsBarrier: "request",
  layout: "own-version",
  showsRows: false,
  expires: true,
  request: REAP_ASK.request,
  response: bytePerItem<boolean>("done", Number, (byte) => byte === 1),
});

const NAMES = Object.keys(REAP_RESPONSES) as ReapResponse[];
const ITEM_FIELDS = 5;
const ACTORS = list(actorId, MEMBERS_MAX);
const POLICY_CHARACTERS_MAX = 256;
/** The most shards per message. A longer list is split. */
export const HORIZONS_MAX = 4_096;

/** A record to reap or compact, as the reaper's node holds it. */
export interface ReapItem {
  readonly act: "reap" | "compact";
  readonly key: Key;
  readonly digest: Uint8Array;
  /** The stamp of its newest sibling. The record may have superseded any row elsewhere that is not newer. */
  readonly stamp: Stamp;
}

export interface ReapMessage {
  readonly layoutVersion: number;
  /** The actors of all members. Compaction keeps the newest entry of each. Empty only if no item is a compaction. */
  readonly actors: ReadonlySet<ActorId>;
  readonly items: readonly ReapItem[];
  /** The sender's, so that the receiver raises its share too. */
  readonly lag: number;
}

function encodeReap(message: ReapMessage): WireFields {
  const flat: WireValue[] = [];
  for (const { act, key, digest, stamp } of message.items) {
    flat.push(act === "reap" ? 0 : 1, key.namespace, key.text, digest, stamp);
  }
  const fields = [message.layoutVersion, ACTORS.write([...message.actors]), flat];
  return message.lag === 0 ? fields : [...fields, message.lag];
}

/** @throws PeerError refused `bad_message` */
function decodeReap(fields: WireFields, hasher: Hasher): ReapMessage {
  const layoutVersion = readInt(fields, 0, "layoutVersion", 1, Number.MAX_SAFE_INTEGER);
  const actors = new Set(ACTORS.read(fields, 1, "actors"));
  const flat = readArray(fields, 2, "items", ITEM_FIELDS * REAP_KEYS_MAX);
  if (flat.length % ITEM_FIELDS !== 0) throw badMessage("items: truncated");
  const items: ReapItem[] = [];
  for (let at = 0; at < flat.length; at += ITEM_FIELDS) {
    const act = readInt(flat, at, "act", 0, 1) === 0 ? "reap" : "compact";
    // An empty list would mean that no actor is in use, but the sender's own actor always is.
    if (act === "compact" && actors.size === 0) throw badMessage("a compaction without actors");
    const address = [layoutVersion, flat[at + 1] ?? null, flat[at + 2] ?? null];
    const { key } = decodeAddress(hasher, address);
    const digest = readBytes(flat, at + 3, "digest", DIGEST_BYTES).slice();
    const stamp = readInt(flat, at + 4, "stamp", 0, STAMP_MAX);
    items.push({ act, key, digest, stamp });
  }
  return {
    layoutVersion,
    actors,
    items,
    lag: fields.length > 3 ? count.read(fields, 3, "lag") : 0,
  };
}

/** A newer version may send a code that this one does not know. That counts as disagreement. */
function responseOf(byte: number): ReapResponse {
  return NAMES.find((name) => REAP_RESPONSES[name] === byte) ?? "unknown";
}

/** A response with one byte for each item. Decoding throws PeerError refused `bad_message` for any other length. */
function bytePerItem<T>(name: string, write: (value: T) => number, read: (byte: number) => T) {
  return {
    encode: (values: readonly T[]): WireFields => [Uint8Array.from(values, write)],
    decode: (fields: WireFields, { items }: ReapMessage): readonly T[] => {
      const bytes = readBytes(fields, 0, name, items.length);
      if (bytes.length !== items.length) throw badMessage(`${name}: expected one per item`);
      return Array.from(bytes, read);
    },
  };
}

const horizons = flat<Horizon>(
  {
    policy: text(POLICY_CHARACTERS_MAX),
    partition: int(0, PARTITIONS_MAX - 1) as WireField<PartitionId>,
    stamp: count,
  },
  HORIZONS_MAX,
);

export const HORIZONS = dataMessage({
  id: 50,
  name: "horizons",
  onDiskFull: "nothing-stored",
  layout: "own-version",
  showsRows: false,
  request: wireStruct({ layoutVersion: int(1), horizons }),
  response: wireStruct({ layoutVersion: unusedNumber, horizons }),
});
