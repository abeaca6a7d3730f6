/**
 * The bytes of a ledger's traces (docs/internals/atomic-format.md). They precede the receipts, so a get need not decode
 * those, and a ledger without traces is just its receipts.
 */
import { assert } from "../base/assert.ts";
import { byteString } from "../base/bytes.ts";
import { FormatError } from "../base/errors.ts";
import {
  ATOMIC_VALUE_BYTES_MAX,
  CONTENT_TYPE_BYTES_MAX,
  DECISIONS_MAX,
  KEY_BYTES_MAX,
  MARKS_MAX,
  METADATA_BYTES_MAX,
  TRANSACTION_KEYS_MAX,
} from "../base/limits.ts";
import { ByteReader } from "../encoding/byte-reader.ts";
import { ByteWriter } from "../encoding/byte-writer.ts";
import { ATTEMPT_ID_BYTES, type Decision, type Intent, type Staged } from "./attempt.ts";
import { type Mark, NO_TRACES, type Traces } from "./traces.ts";

/** The first byte of a ledger with traces. That of the receipts is 1. */
const TRACES_VERSION = 2;
const NO_INTENT = 0;
const STAGED_CODES = { check: 1, delete: 2, put: 3 } as const;

/** Returns `receipts` itself if there are no traces. */
export function joinLedger(traces: Traces, receipts: Uint8Array): Uint8Array {
  const { intent, decisions, marks, fence } = traces;
  if (intent === null && decisions.length === 0 && marks.length === 0 && fence === 0) {
    return receipts;
  }
  const writer = new ByteWriter(256 + receipts.length);
  writer.u8(TRACES_VERSION);
  if (intent === null) writer.u8(NO_INTENT);
  else writeIntent(writer, intent);
  writeDecisions(writer, decisions);
  writer.varint(fence);
  writer.varint(marks.length);
  for (const { id, stamp } of marks) {
    writeId(writer, id);
    writer.varint(stamp);
  }
  writer.bytes(receipts);
  return writer.finish();
}

/** The receipts and an intent's value are views of `bytes`. @throws FormatError */
export function splitLedger(bytes: Uint8Array): { traces: Traces; receipts: Uint8Array } {
  if (bytes[0] !== TRACES_VERSION) return { traces: NO_TRACES, receipts: bytes };
  const reader = new ByteReader(bytes);
  reader.u8();
  const intent = readIntent(reader);
  const decisions = readList(reader, DECISIONS_MAX, readDecision);
  const fence = reader.varint();
  const marks = readList(reader, MARKS_MAX, readMark);
  return { traces: { intent, decisions, marks, fence }, receipts: reader.bytes(reader.remaining) };
}

/** The space that they take in a ledger. */
export function decisionsBytes(decisions: readonly Decision[]): number {
  const writer = new ByteWriter();
  writeDecisions(writer, decisions);
  return writer.finish().length;
}

function writeIntent(writer: ByteWriter, { holder, staged }: Intent): void {
  writer.u8(STAGED_CODES[staged.op]);
  writeId(writer, holder.id);
  writer.varint(holder.stamp);
  writer.varint(holder.arrivedMs);
  writer.varint(holder.rank);
  writer.varint(holder.progress);
  writer.text(holder.primary);
  if (staged.op !== "put") return;
  writer.varint(staged.expiresAtMs);
  writer.varint(staged.ttlMs);
  writer.text(staged.contentType);
  writer.text(staged.metadata);
  writer.varint(staged.value.length);
  writer.bytes(staged.value);
}

function writeDecisions(writer: ByteWriter, decisions: readonly Decision[]): void {
  writer.varint(decisions.length);
  for (const { id, revision, startMs, keys } of decisions) {
    writeId(writer, id);
    writer.varint(revision);
    writer.varint(startMs);
    writer.varint(keys.length);
    for (const key of keys) writer.text(key);
  }
}

function writeId(writer: ByteWriter, id: string): void {
  assert(id.length === ATTEMPT_ID_BYTES, "an attempt's id must have its fixed length");
  writer.byteString(id);
}

function readIntent(reader: ByteReader): Intent | null {
  const code = reader.u8();
  if (code === NO_INTENT) return null;
  const holder = {
    id: readId(reader),
    stamp: reader.varint(),
    arrivedMs: reader.varint(),
    rank: reader.varint(),
    progress: reader.varint(),
    primary: reader.text(KEY_BYTES_MAX),
  };
  return { holder, staged: readStaged(reader, code) };
}

function readStaged(reader: ByteReader, code: number): Staged {
  switch (code) {
    case STAGED_CODES.check:
      return { op: "check" };
    case STAGED_CODES.delete:
      return { op: "delete" };
    case STAGED_CODES.put:
      return {
        op: "put",
        expiresAtMs: reader.varint(),
        ttlMs: reader.varint(),
        contentType: reader.text(CONTENT_TYPE_BYTES_MAX),
        metadata: reader.text(METADATA_BYTES_MAX),
        value: reader.bytes(reader.varint(ATOMIC_VALUE_BYTES_MAX)),
      };
    default:
      throw new FormatError(`Cannot decode ledger, unknown intent: ${code}`);
  }
}

function readDecision(reader: ByteReader): Decision {
  return {
    id: readId(reader),
    revision: reader.varint(),
    startMs: reader.varint(),
    keys: readList(reader, TRANSACTION_KEYS_MAX - 1, () => reader.text(KEY_BYTES_MAX)),
  };
}

function readMark(reader: ByteReader): Mark {
  return { id: readId(reader), stamp: reader.varint() };
}

function readId(reader: ByteReader): string {
  return byteString(reader.bytes(ATTEMPT_ID_BYTES));
}

function readList<T>(reader: ByteReader, max: number, read: (reader: ByteReader) => T): T[] {
  return Array.from({ length: reader.varint(max) }, () => read(reader));
}
