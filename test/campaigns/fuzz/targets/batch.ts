/** Batch bodies through the app. What is stored must be what a parser of the whole body reads. */
import assert from "node:assert/strict";
import { isUtf8 } from "node:buffer";
import { Decoder, Encoder, ExtensionCodec } from "@msgpack/msgpack";
import { orNull } from "../../../../src/core/base/or-null.ts";
import { LONG_VALUE_BYTES } from "../../../../src/http/batch/batch-cutter.ts";
import { send, world } from "../app.ts";
import { JSON_WORDS, mutateBytes, mutateValue } from "../mutate.ts";
import type { Bytes, Target } from "../target.ts";
import { MSGPACK_WORDS } from "./msgpack.ts";

export interface Format {
  readonly contentType: string;
  readonly words: readonly string[];
  value(bytes: Bytes): unknown;
  encode(batch: unknown): Bytes;
  decode(input: Bytes): unknown;
  /** True only if the body is certain to be a batch. */
  isValid(input: Bytes): boolean;
}

export interface Batch {
  readonly ops: readonly Readonly<Record<string, unknown>>[];
}

function batchesOf(value: unknown): Batch[] {
  return [
    [{ op: "put", key: 'a"\\é}', value, ttl: 60, metadata: { n: [1.5, "]"] } }],
    [{ op: "put", key: "b", value, contentType: "a/b", expires: 1_800_000_000, metadataText: "1" }],
    [
      { op: "get", key: "k" },
      { op: "delete", key: "d", ifMatch: "*", idempotencyKey: "i" },
    ],
    [
      { op: "add", key: "n", by: 2, min: 0, max: 9 },
      { op: "touch", key: "t", ttl: 5 },
    ],
  ].map((ops) => ({ ops }));
}

function batchTarget(format: Format): Target {
  const batches = batchesOf(format.value(Buffer.from("a value?")));
  const long = format.encode(batchesOf(format.value(Buffer.alloc(LONG_VALUE_BYTES + 1, "a?")))[0]);
  const fields = batches.flatMap(({ ops }) => ops.flatMap(Object.keys));
  const names = [...new Set(fields), "ops", "take", "context", "ifNoneMatch", "sequence", "issued"];
  const corpus = { samples: batches.map(format.encode), words: [...format.words, ...names] };
  const headers = { "content-type": format.contentType };
  return {
    ...corpus,
    mutateStructure: (random) =>
      random.chance(0.002)
        ? mutateBytes(long, corpus, random)
        : format.encode(mutateValue(random.pick(batches), names, random)),
    check: async (input, random) => {
      const target = `/v1/batch/${random.chance(0.7) ? "default" : "atomic"}`;
      const { ok } = await send({ method: "POST", target, headers }, input, random);
      // Bad syntax within a long value fails only its operation.
      if (input.length > LONG_VALUE_BYTES && world.store.puts.length === 0) return false;
      if (ok) checkWrites(format.decode(input) as Batch);
      else {
        assert(world.store.puts.length === 0, "a refused batch wrote something");
        assert(!format.isValid(input), "refused a valid batch");
      }
      return ok;
    },
  };
}

function checkWrites({ ops }: Batch): void {
  for (const { key, content } of world.store.puts) {
    const isAsked = ops.some(({ key: name, value = "" }) => {
      if (name !== key.text) return false;
      const bytes = typeof value === "string" ? Buffer.from(value, "base64") : value;
      return bytes instanceof Uint8Array && Buffer.compare(bytes, content.value as Bytes) === 0;
    });
    assert(isAsked, "wrote a key or value that is not in the batch");
  }
}

export const JSON_FORMAT: Format = {
  contentType: "application/json",
  words: JSON_WORDS,
  value: (bytes) => bytes.toString("base64"),
  encode: (batch) => Buffer.from(JSON.stringify(batch)),
  decode: (input) => JSON.parse(input.toString()),
  isValid: (input) => {
    // A longer body may exceed a limit.
    if (input.length > 2_000 || !isUtf8(input)) return false;
    const text = input.toString();
    const batch = orNull(() => JSON.parse(text));
    if (!Array.isArray(batch?.ops) || Object.keys(batch).length > 1) return false;
    const isObject = (op: unknown) => typeof op === "object" && op !== null && !Array.isArray(op);
    if (!batch.ops.every(isObject) || text.split('"ops"').length !== 2) return false;
    return new Set((batch as Batch).ops.map((op) => op["key"])).size === batch.ops.length;
  },
};

const encoder = new Encoder();
// Gyre refuses only the operation that holds an extension or an unusable map key, so the library must read past them.
const extensionCodec = new ExtensionCodec();
extensionCodec.register({ type: -1, encode: () => null, decode: () => null });
const keyDecoder = {
  canBeCached: () => true,
  decode: (bytes: Uint8Array, at: number, length: number) =>
    (bytes as Bytes).toString("utf8", at, at + length).replace("__proto__", "proto"),
};
const mapKeyConverter = (key: unknown) => (typeof key === "string" ? key : "");
const decoder = new Decoder({ extensionCodec, keyDecoder, mapKeyConverter });

export const MSGPACK_FORMAT: Format = {
  contentType: "application/msgpack",
  words: MSGPACK_WORDS,
  value: (bytes) => bytes,
  encode: (batch) => Buffer.from(encoder.encodeSharedRef(batch)),
  decode: (input) => decoder.decode(input),
  isValid: () => false,
};

export const batchJson = batchTarget(JSON_FORMAT);
export const batchMsgpack = batchTarget(MSGPACK_FORMAT);
