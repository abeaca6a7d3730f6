/**
 * Codecs of the anti-entropy messages (docs/internals/protocol/anti-entropy.md). Each request begins with the layout
 * version and the id of the secret that keys the sender's row digests. Lists of small numbers are packed into bytes.
 */

import type { WireFields, WireValue } from "../../cluster/peers/wire/peer-channel.ts";
import {
  asFields,
  readArray,
  readBoolean,
  readBytes,
  readInt,
  readString,
} from "../../cluster/peers/wire/wire-read.ts";
import { concatBytes } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { type Key, RING_POSITIONS } from "../../core/base/key.ts";
import {
  ANTI_ENTROPY_RANGE_ROWS_MAX,
  PARTITIONS_MAX,
  POLICIES_MAX,
} from "../../core/base/limits.ts";
import { powerOfTwo } from "../../core/base/power-of-two.ts";
import { DIGEST_BYTES } from "../../storage/contract/row-digest.ts";
import { badMessage } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import {
  decodeExchangeHead,
  type ExchangeHead,
  headFields,
  readKeys,
} from "../transfer/record-messages.ts";

const COMPARISON = { layout: "same-version", showsRows: true, expires: true } as const;

export const TREE_ROOTS = dataMessage({
  id: 32,
  name: "treeRoots",
  onDiskFull: "nothing-stored",
  ...COMPARISON,
  request: {
    encode: (message: RootsMessage) => encodeRoots(message, message.policies),
    decode: (fields) => ({ ...decodeExchangeHead(fields), policies: decodeRoots(fields) }),
  },
  response: {
    encode: encodeRootsResponse,
    decode: (fields, { policies }: RootsMessage) => decodeRootsResponse(fields, policies.length),
  },
});

export const TREE_SUMS = dataMessage({
  id: 33,
  name: "treeSums",
  onDiskFull: "nothing-stored",
  ...COMPARISON,
  request: {
    encode: (message: SumsMessage) => encodeSums(message, message.policy, message.items),
    decode: decodeSums,
  },
  response: {
    encode: encodeMasks,
    decode: (fields, { items }: SumsMessage) => decodeMasks(fields, items.length),
  },
});

export const TREE_ROWS = dataMessage({
  id: 34,
  name: "treeRows",
  onDiskFull: "nothing-stored",
  ...COMPARISON,
  request: {
    encode: (message: RowsMessage) => encodeRows(message, message.policy, message.items),
    decode: decodeRows,
  },
  response: {
    encode: encodeRowsResponse,
    decode: (fields, { items }: RowsMessage, hasher) => decodeRowsResponse(hasher, fields, items),
  },
});

/** Child sums and row digests are truncated to their low half on the wire: 64 bits of a keyed hash. */
export const SHORT_BYTES = 8;
const NAME_CHARS_MAX = 64;
const ITEMS_MAX = 4096;

// ---- Merkle roots, one per shared shard ----------------------------------------------------------------------------

export interface PolicyRoots {
  readonly policy: string;
  readonly partitions: readonly number[];
  /** 16 bytes for each partition. */
  readonly roots: Uint8Array;
}

export function encodeRoots(head: ExchangeHead, list: readonly PolicyRoots[]): WireFields {
  const items = list.map(({ policy, partitions, roots }) => [policy, packU16(partitions), roots]);
  return [...headFields(head), items];
}

export interface RootsMessage extends ExchangeHead {
  readonly policies: readonly PolicyRoots[];
}

function decodeRoots(fields: WireFields): readonly PolicyRoots[] {
  return readArray(fields, 2, "policies", POLICIES_MAX).map((item) => {
    const each = asFields(item, "policy");
    const partitions = unpackU16(readBytes(each, 1, "partitions", PARTITIONS_MAX * 2));
    const roots = readBytes(each, 2, "roots", PARTITIONS_MAX * DIGEST_BYTES);
    if (roots.length !== partitions.length * DIGEST_BYTES) throw badMessage("roots: wrong length");
    return { policy: readString(each, 0, "policy", NAME_CHARS_MAX), partitions, roots };
  });
}

/** For each requested policy, the partitions whose roots differ. Omits those that cannot be compared now. */
function encodeRootsResponse(differing: readonly (readonly number[])[]): WireFields {
  return differing.map((partitions) => packU16(partitions));
}

export function decodeRootsResponse(fields: WireFields, policies: number): readonly number[][] {
  if (fields.length !== policies) throw badMessage("roots: expected one list per policy");
  return fields.map((_, i) => unpackU16(readBytes(fields, i, "differing", PARTITIONS_MAX * 2)));
}

// ---- sums of the children of a node in a shard's tree --------------------------------------------------------------

/** The children of one tree node: the leaves of `group`, or the shard's groups if `group` is null. */
export interface SumsItem {
  readonly partition: number;
  readonly group: number | null;
  /** SHORT_BYTES for each child. */
  readonly sums: Uint8Array;
}

const ALL_GROUPS = 0xffff;

export function encodeSums(
  head: ExchangeHead,
  policy: string,
  items: readonly SumsItem[],
): WireFields {
  return [
    ...headFields(head),
    policy,
    packU16(items.map((item) => item.partition)),
    packU16(items.map((item) => item.group ?? ALL_GROUPS)),
    concatBytes(...items.map((item) => item.sums)),
  ];
}

export interface SumsMessage extends ExchangeHead {
  readonly policy: string;
  readonly items: readonly SumsItem[];
}

/** The handler checks that the number of children is that of its own trees. */
function decodeSums(fields: WireFields): SumsMessage {
  const partitions = unpackU16(readBytes(fields, 3, "partitions", ITEMS_MAX * 2));
  const groups = unpackU16(readBytes(fields, 4, "groups", ITEMS_MAX * 2));
  const sums = readBytes(fields, 5, "sums", Number.MAX_SAFE_INTEGER);
  const fanOut = Math.floor(sums.length / SHORT_BYTES / Math.max(1, partitions.length));
  const bytes = fanOut * SHORT_BYTES;
  if (groups.length !== partitions.length || sums.length !== partitions.length * bytes) {
    throw badMessage("sums: expected one entry per partition");
  }
  const items = partitions.map((partition, i) => {
    const group = groups[i] as number;
    if (group !== ALL_GROUPS && group >= fanOut) throw badMessage("sums: no such group");
    const own = sums.subarray(i * bytes, (i + 1) * bytes);
    return { partition, group: group === ALL_GROUPS ? null : group, sums: own };
  });
  return {
    ...decodeExchangeHead(fields),
    policy: readString(fields, 2, "policy", NAME_CHARS_MAX),
    items,
  };
}

/** One mask per item, with a bit for each child whose sum differs. 0 if the shard cannot be compared now. */
function encodeMasks(masks: readonly number[]): WireFields {
  const bytes = new Uint8Array(masks.length * 4);
  const view = new DataView(bytes.buffer);
  for (const [i, mask] of masks.entries()) view.setUint32(i * 4, mask);
  return [bytes];
}

export function decodeMasks(fields: WireFields, items: number): readonly number[] {
  const bytes = readBytes(fields, 0, "masks", items * 4);
  if (bytes.length !== items * 4) throw badMessage("masks: expected one per item");
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  return Array.from({ length: items }, (_, i) => view.getUint32(i * 4));
}

// ---- rows of ranges below a leaf ----------------------------------------------------------------------------------

/** The ring positions that share their highest `bits` bits with `from`. */
export interface PositionRange {
  readonly from: number;
  readonly bits: number;
}

/** `digests` holds SHORT_BYTES for each of the range's sixteen parts (`sums`) or for each of its rows (`rows`). */
export interface RowsItem extends PositionRange {
  readonly kind: "sums" | "rows";
  readonly digests: Uint8Array;
}

export function encodeRows(
  head: ExchangeHead,
  policy: string,
  items: readonly RowsItem[],
): WireFields {
  const list = items.map((item) => [item.from, item.bits, item.kind === "rows", item.digests]);
  return [...headFields(head), policy, list];
}

export interface RowsMessage extends ExchangeHead {
  readonly policy: string;
  readonly items: readonly RowsItem[];
}

/** The handler checks that no range is larger than a shard. */
function decodeRows(fields: WireFields): RowsMessage {
  const items = readArray(fields, 3, "ranges", ITEMS_MAX).map((item): RowsItem => {
    const each = asFields(item, "range", 4);
    const from = readInt(each, 0, "from", 0, RING_POSITIONS - 1);
    const bits = readInt(each, 1, "bits", 0, POSITION_BITS);
    if (from % powerOfTwo(POSITION_BITS - bits) !== 0) throw badMessage("range: unaligned start");
    const kind = readBoolean(each, 2, "isList") ? "rows" : "sums";
    const digests = readBytes(each, 3, "digests", ANTI_ENTROPY_RANGE_ROWS_MAX * SHORT_BYTES);
    if (digests.length % SHORT_BYTES !== 0) throw badMessage("digests: truncated");
    if (kind === "sums" && digests.length !== PARTS * SHORT_BYTES) {
      throw badMessage("digests: expected one per part");
    }
    return { from, bits, kind, digests };
  });
  return {
    ...decodeExchangeHead(fields),
    policy: readString(fields, 2, "policy", NAME_CHARS_MAX),
    items,
  };
}

/** Each step below a leaf splits a range into sixteen parts. */
export const PARTS = 16;
export const PART_BITS = 4;
export const POSITION_BITS = 52;

export type RowsResponseItem =
  /** A bit for each part that differs. */
  | { readonly kind: "sums"; readonly mask: number }
  /** `missing`: indexes of the requester's rows that are absent or differ here. `extra`: keys of rows it lacks. */
  | { readonly kind: "rows"; readonly missing: readonly number[]; readonly extra: readonly Key[] };

/** A response may end before the last range. The requester then asks for the rest again. */
function encodeRowsResponse(items: readonly RowsResponseItem[]): WireFields {
  return items.map((item): WireValue => {
    if (item.kind === "sums") return [item.mask];
    return [packU16(item.missing), item.extra.flatMap((key) => [key.namespace, key.text])];
  });
}

export function decodeRowsResponse(
  hasher: Hasher,
  fields: WireFields,
  asked: readonly RowsItem[],
): readonly RowsResponseItem[] {
  if (fields.length === 0 || fields.length > asked.length) throw badMessage("ranges: wrong count");
  return fields.map((value, i): RowsResponseItem => {
    const item = asked[i] as RowsItem;
    const each = asFields(value, "range", 2);
    // A list gets a mask too if the peer has too many rows in its range.
    const isSplit = each.length === 1 && item.bits + PART_BITS <= POSITION_BITS;
    if (item.kind === "sums" || isSplit) {
      return { kind: "sums", mask: readInt(each, 0, "mask", 0, powerOfTwo(PARTS) - 1) };
    }
    const missing = unpackU16(readBytes(each, 0, "missing", item.digests.length));
    const extra = readKeys(hasher, readArray(each, 1, "extra", ITEMS_MAX * 2 * PARTS));
    return { kind: "rows", missing, extra };
  });
}

// ---- packing --------------------------------------------------------------------------------------------------------

/** REQUIRES: numbers below 2^16. */
function packU16(numbers: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(numbers.length * 2);
  numbers.forEach((number, i) => {
    bytes[i * 2] = number >>> 8;
    bytes[i * 2 + 1] = number;
  });
  return bytes;
}

function unpackU16(bytes: Uint8Array): number[] {
  if (bytes.length % 2 !== 0) throw badMessage("a list of 16-bit numbers has an odd byte length");
  const numbers: number[] = [];
  for (let at = 0; at < bytes.length; at += 2) {
    numbers.push(((bytes[at] as number) << 8) | (bytes[at + 1] as number));
  }
  return numbers;
}
