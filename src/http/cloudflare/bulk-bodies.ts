/** Parsers of the bodies of bulk requests. They need no request, and throw HttpProblem 4xx or Refusal. */

import { base64Decode, utf8Decode, utf8Encode, utf8Length } from "../../core/base/bytes.ts";
import {
  CLOUDFLARE_BULK_GET_KEYS_MAX,
  CLOUDFLARE_BULK_KEYS_MAX,
  METADATA_BYTES_MAX,
} from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import { type JsonFrame, JsonSplitter } from "../../core/encoding/json-splitter.ts";
import type { Expiry } from "../../service/inputs.ts";
import { Refusal } from "../../service/refusal.ts";
import { type BatchItem, FIELDS_BYTES_MAX } from "../batch/batch-cutter.ts";
import { JsonCutter } from "../batch/json-cutter.ts";
import { decodeLongBase64 } from "../batch/long-value.ts";
import { badRequest, HttpProblem } from "../message/problem.ts";
import { badBody, CodedProblem } from "./errors.ts";
import { decodeLongText, malformedText } from "./long-text.ts";
import {
  checkedKey,
  checkFields,
  checkSize,
  expiryOf,
  fieldsOf,
  flagOf,
  shown,
  staleSecondsOf,
} from "./rules.ts";

export interface Pair {
  readonly key: string;
  /** A long value stays encoded. Each iteration decodes it piece by piece, and throws if it is malformed. */
  readonly value: Uint8Array | Iterable<Uint8Array>;
  readonly metadata: string | null;
  readonly expiry: Expiry | null;
}

const PAIR_FIELDS = ["key", "value", "base64", "expiration", "expiration_ttl", "metadata"];
/** An element of metadata, and a level of its nesting, take at least two bytes. */
const PAIR_LIMITS = {
  operationsMax: CLOUDFLARE_BULK_KEYS_MAX,
  depthMax: 2 + METADATA_BYTES_MAX / 2,
  elementsMax: CLOUDFLARE_BULK_KEYS_MAX * METADATA_BYTES_MAX,
};

/** Parses `[{ "key": ..., "value": ... }, ...]` as it arrives. */
export class PairsParser {
  readonly #pairs: Pair[] = [];
  readonly #cutter: JsonCutter;

  constructor(nowMs: number) {
    this.#cutter = new JsonCutter(
      PAIR_LIMITS,
      ({ fields }, longText) => {
        try {
          this.#pairs.push(pairOf(fields, longText, nowMs));
        } catch (error) {
          throw inItem(error, this.#pairs.length);
        }
      },
      { depth: 1, check: checkPairsFrame },
    );
  }

  /** May keep the chunk. */
  push(chunk: Uint8Array): void {
    withBodyCode(() => this.#cutter.push(chunk));
  }

  end(): readonly Pair[] {
    withBodyCode(() => this.#cutter.end());
    return this.#pairs;
  }
}

/** Adds to an error which item of the body caused it. */
export function inItem(error: unknown, index: number): unknown {
  if (error instanceof HttpProblem || error instanceof Refusal) {
    error.message += ` (item ${index}; nothing was changed)`;
  }
  return error;
}

function withBodyCode(parse: () => void): void {
  try {
    parse();
  } catch (error) {
    const isGeneral = error instanceof HttpProblem && !(error instanceof CodedProblem);
    throw isGeneral && error.status === 400 ? badBody(error.message) : error;
  }
}

function checkPairsFrame(frame: unknown, taken: number): void {
  if (Array.isArray(frame) && frame.length === taken) return;
  throw badBody('Cannot read the body: want [{ "key": "...", "value": "..." }, ...]');
}

function pairOf(fields: BatchItem, longText: readonly Uint8Array[] | null, nowMs: number): Pair {
  checkFields(fields, PAIR_FIELDS);
  const key = checkedKey(fields["key"]);
  const text = fields["value"];
  if (typeof text !== "string") throw badBody('Cannot read "value": want a string');
  const isBase64 = flagOf(fields, "base64");
  const decodeLong = isBase64 ? decodeLongBase64 : decodeLongText;
  const value =
    longText === null || text !== ""
      ? decodeShort(text, isBase64)
      : { [Symbol.iterator]: () => decodeLong(longText) };
  const given = fields["metadata"] ?? null;
  const metadata = given === null ? null : JSON.stringify(given);
  checkSize("Metadata", utf8Length(metadata ?? ""), METADATA_BYTES_MAX);
  const expiry = expiryOf(fields["expiration"], fields["expiration_ttl"], nowMs);
  return { key, value, metadata, expiry };
}

function decodeShort(text: string, isBase64: boolean): Uint8Array {
  if (!text.isWellFormed()) throw malformedText();
  const bytes = isBase64 ? orNull(() => base64Decode(text)) : utf8Encode(text);
  if (bytes === null) throw badBody('Cannot read "value": want padded base64');
  return bytes;
}

const KEYS: JsonFrame<"before" | "first" | "next" | "key" | "after"> = {
  items: "strings",
  start: "before",
  steps: {
    before: { "[": "first" },
    first: { '"': "key", "]": "after" },
    next: { '"': "key" },
    key: { ",": "next", "]": "after" },
    after: {},
  },
  ends: ["after"],
};

/** Parses `["key", ...]` as it arrives. */
export class KeysParser {
  readonly #keys: string[] = [];
  readonly #splitter = new JsonSplitter(KEYS, FIELDS_BYTES_MAX, {
    unexpected: malformedKeys,
    tooLong: () =>
      new HttpProblem("payload_too_large", `A key is longer than ${FIELDS_BYTES_MAX} bytes`),
  });

  push(chunk: Uint8Array): void {
    for (const { text } of this.#splitter.push(chunk)) this.#take(text);
  }

  end(): readonly string[] {
    this.#splitter.end();
    return this.#keys;
  }

  #take(text: Uint8Array): void {
    if (this.#keys.length === CLOUDFLARE_BULK_KEYS_MAX) {
      throw badBody(`Cannot take more than ${CLOUDFLARE_BULK_KEYS_MAX} keys in one request`);
    }
    const key: unknown = orNull(() => JSON.parse(utf8Decode(text)));
    if (key === null) throw malformedKeys();
    try {
      this.#keys.push(checkedKey(key));
    } catch (error) {
      throw inItem(error, this.#keys.length);
    }
  }
}

function malformedKeys(): HttpProblem {
  return badBody('Cannot read the body: want JSON in UTF-8, as in ["key", ...]');
}

export interface BulkGet {
  /** Without duplicates. */
  readonly keys: readonly string[];
  readonly isJson: boolean;
  readonly withMetadata: boolean;
  readonly staleSeconds: number | null;
}

export function parseBulkGet(body: Uint8Array): BulkGet {
  const fields = fieldsOf(body, ["keys", "type", "withMetadata", "cacheTtl"]);
  const type = fields["type"] ?? "text";
  if (type !== "text" && type !== "json") {
    throw badRequest(`"${shown(type)}" is not a valid type. Want "text" or "json"`);
  }
  const { keys } = fields;
  if (!Array.isArray(keys)) throw badBody('Cannot read "keys": want a list of strings');
  if (keys.length === 0) throw new CodedProblem("noKeys", "You must request a minimum of 1 key");
  if (keys.length > CLOUDFLARE_BULK_GET_KEYS_MAX) {
    throw badRequest(`You can request a maximum of ${CLOUDFLARE_BULK_GET_KEYS_MAX} keys`);
  }
  return {
    keys: [...new Set(keys.map(checkedKey))],
    isJson: type === "json",
    withMetadata: flagOf(fields, "withMetadata"),
    staleSeconds: staleSecondsOf(fields["cacheTtl"]),
  };
}
