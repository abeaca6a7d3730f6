/** The bytes of a ledger's receipts (docs/internals/atomic-format.md). */

import { byteString } from "../base/bytes.ts";
import { FormatError } from "../base/errors.ts";
import {
  ATOMIC_VALUE_BYTES_MAX,
  CONTENT_TYPE_BYTES_MAX,
  METADATA_BYTES_MAX,
  RECEIPTS_MAX,
  TRANSACTION_KEYS_MAX,
} from "../base/limits.ts";
import { ByteReader } from "../encoding/byte-reader.ts";
import { ByteWriter } from "../encoding/byte-writer.ts";
import type { ChangeResult, OperationFailure } from "./operations.ts";

const FORMAT_VERSION = 1;
/** A receipt keeps this much of a lane and of a request digest. Both are compared only within one key. */
export const LANE_BYTES = 12;
export const DIGEST_BYTES = 8;
const RECEIPT_BYTES_TYPICAL = 48;

/** What a write did, with all that is needed to give its result again. */
export type Effect =
  | { readonly status: "written"; readonly revision: number }
  | {
      readonly status: "added";
      readonly revision: number;
      readonly value: number;
      readonly expiresAtMs: number;
    }
  | { readonly status: "touched"; readonly revision: number; readonly expiresAtMs: number }
  | Extract<ChangeResult, { status: "taken" }>
  /** A take whose value had to make space for those of later takes. */
  | { readonly status: "taken-and-dropped" }
  | { readonly status: "absent" }
  | OperationFailure
  /** Of a transaction, whose operation at `index` has failed. One that has committed is `written`. */
  | { readonly status: "rejected"; readonly index: number; readonly failure: OperationFailure };

/** The index is the code in the format. */
const STATUSES: readonly Effect["status"][] = [
  "written",
  "added",
  "touched",
  "taken",
  "taken-and-dropped",
  "absent",
  "precondition-failed",
  "out-of-range",
  "not-a-number",
  "rejected",
];
const FLAG_NEGATIVE = 0x10;

/** The last write of one lane. */
export interface Receipt {
  readonly sequence: number;
  /** "" in a lent lane. */
  readonly digest: string;
  /** When it was applied, by the writer's agreed time. */
  readonly atMs: number;
  /** The highest issue time of the lane's writes. 0 in the pinned pool. */
  readonly issuedMs: number;
  readonly effect: Effect;
}

export interface Pool {
  /** By lane, least recently written first. */
  readonly receipts: Map<string, Receipt>;
  /**
   * The highest issue time of a receipt that has gone, and when the last one was evicted: 1 if none was, and 0 if there
   * is no horizon.
   */
  horizonMs: number;
  evictedAtMs: number;
}

export interface Pools {
  /** Lanes that nodes lent. */
  readonly lent: Pool;
  /** Clients' lanes that may be evicted, because all their writes had an issue time. */
  readonly dated: Pool;
  /** Clients' lanes that stay until they expire. */
  readonly pinned: Pool;
}

export const POOL_NAMES = ["lent", "dated", "pinned"] as const;
type PoolName = keyof Pools;

export function emptyPools(): Pools {
  const pool = (): Pool => ({ receipts: new Map(), horizonMs: 0, evictedAtMs: 0 });
  return { lent: pool(), dated: pool(), pinned: pool() };
}

/** When the newest receipt was written; 0 without any. */
export function lastWrittenMs(pools: Pools): number {
  let lastMs = 0;
  for (const name of POOL_NAMES) {
    for (const { atMs } of pools[name].receipts.values()) if (atMs > lastMs) lastMs = atMs;
    lastMs = Math.max(lastMs, pools[name].evictedAtMs);
  }
  return lastMs;
}

export function encodeLedger(pools: Pools): Uint8Array {
  const count = pools.lent.receipts.size + pools.dated.receipts.size + pools.pinned.receipts.size;
  const writer = new ByteWriter(24 + count * RECEIPT_BYTES_TYPICAL);
  const lastMs = lastWrittenMs(pools);
  writer.u8(FORMAT_VERSION);
  writer.varint(lastMs);
  for (const name of POOL_NAMES) {
    const { receipts, horizonMs, evictedAtMs } = pools[name];
    if (name !== "pinned") {
      writer.varint(evictedAtMs);
      if (evictedAtMs !== 0) writer.varint(horizonMs);
    }
    writer.varint(receipts.size);
    for (const [lane, receipt] of receipts) {
      writer.byteString(lane);
      writer.varint(receipt.sequence);
      writer.varint(lastMs - receipt.atMs);
      if (name !== "lent") writer.byteString(receipt.digest);
      if (name !== "pinned") writer.varint(receipt.issuedMs);
      writeEffect(writer, receipt.effect);
    }
  }
  return writer.finish();
}

function writeEffect(writer: ByteWriter, effect: Effect): void {
  const hasNumber = effect.status === "added" || effect.status === "out-of-range";
  writer.u8(STATUSES.indexOf(effect.status) | (hasNumber && effect.value < 0 ? FLAG_NEGATIVE : 0));
  if ("revision" in effect) writer.varint(effect.revision);
  if (hasNumber) writer.varint(Math.abs(effect.value));
  if ("expiresAtMs" in effect) writer.varint(effect.expiresAtMs);
  if (effect.status === "rejected") {
    writer.varint(effect.index);
    writeEffect(writer, effect.failure);
  }
  if (effect.status !== "taken") return;
  writer.text(effect.contentType);
  writer.text(effect.metadata);
  writer.varint(effect.value.length);
  writer.bytes(effect.value);
}

/** Taken values are views of `bytes`. @throws FormatError */
export function decodeLedger(bytes: Uint8Array): Pools {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (version !== FORMAT_VERSION) {
    throw new FormatError(`Cannot decode ledger, unknown version: ${version}`);
  }
  const lastMs = reader.varint();
  const lent = readPool(reader, "lent", lastMs);
  const dated = readPool(reader, "dated", lastMs);
  const pinned = readPool(reader, "pinned", lastMs);
  reader.expectEnd();
  return { lent, dated, pinned };
}

function readPool(reader: ByteReader, name: PoolName, lastMs: number): Pool {
  const evictedAtMs = name === "pinned" ? 0 : reader.varint(lastMs);
  const horizonMs = evictedAtMs === 0 ? 0 : reader.varint();
  const receipts = new Map<string, Receipt>();
  for (let left = reader.varint(RECEIPTS_MAX); left > 0; left--) {
    const lane = byteString(reader.bytes(LANE_BYTES));
    const sequence = reader.varint();
    const atMs = lastMs - reader.varint(lastMs);
    const digest = name === "lent" ? "" : byteString(reader.bytes(DIGEST_BYTES));
    const issuedMs = name === "pinned" ? 0 : reader.varint();
    receipts.set(lane, { sequence, digest, atMs, issuedMs, effect: readEffect(reader) });
  }
  return { receipts, horizonMs, evictedAtMs };
}

function readEffect(reader: ByteReader): Effect {
  const code = reader.u8();
  const status = STATUSES[code & ~FLAG_NEGATIVE];
  switch (status) {
    case "written":
      return { status, revision: reader.varint() };
    case "added": {
      const revision = reader.varint();
      return {
        status,
        revision,
        value: signOf(code) * reader.varint(),
        expiresAtMs: reader.varint(),
      };
    }
    case "touched":
      return { status, revision: reader.varint(), expiresAtMs: reader.varint() };
    case "taken": {
      const revision = reader.varint();
      const contentType = reader.text(CONTENT_TYPE_BYTES_MAX);
      const metadata = reader.text(METADATA_BYTES_MAX);
      const value = reader.bytes(reader.varint(ATOMIC_VALUE_BYTES_MAX));
      return { status, revision, value, contentType, metadata };
    }
    case "taken-and-dropped":
    case "absent":
      return { status };
    case "rejected": {
      const index = reader.varint(TRANSACTION_KEYS_MAX - 1);
      return { status, index, failure: readFailure(reader, reader.u8()) };
    }
    default:
      return readFailure(reader, code);
  }
}

function signOf(code: number): number {
  return (code & FLAG_NEGATIVE) === 0 ? 1 : -1;
}

function readFailure(reader: ByteReader, code: number): OperationFailure {
  const status = STATUSES[code & ~FLAG_NEGATIVE];
  switch (status) {
    case "precondition-failed":
      return { status, revision: reader.varint() };
    case "out-of-range":
      return { status, value: signOf(code) * reader.varint(), expiresAtMs: reader.varint() };
    case "not-a-number":
      return { status };
    default:
      throw new FormatError(`Cannot decode ledger, unknown effect: ${code}`);
  }
}
