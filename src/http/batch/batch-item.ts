/**
 * One decoded operation of a batch or a transaction as an input of the service. Getters throw a Refusal for a malformed
 * field.
 */

import { isBytes } from "../../core/base/bytes.ts";
import { METADATA_BYTES_MAX } from "../../core/base/limits.ts";
import { numberOf, WrittenNumber } from "../../core/encoding/json-numbers.ts";
import type { EntityTags } from "../../replication/replica/requests.ts";
import type { BatchItemInput, Expiry, TransactionItemInput } from "../../service/inputs.ts";
import { invalid, type Refusal } from "../../service/refusal.ts";
import type { WriteId } from "../../service/resent-adds.ts";
import { metadataTooLong } from "../../service/writes.ts";
import { parseIfMatch, parseIfNoneMatch } from "../request/entity-tags.ts";
import { parseExpiry, parseInteger, parseSeconds } from "../request/options.ts";
import { parseWriteId } from "../request/write-id.ts";
import { type BatchForm, Unfit } from "./batch-codec.ts";
import type { BatchItem, CutOperation } from "./batch-cutter.ts";
import { malformedValue } from "./long-value.ts";

const GET_FIELDS = ["op", "key"];
const CONDITION_FIELDS = [...GET_FIELDS, "context", "ifMatch", "ifNoneMatch"];
const WRITE_FIELDS = [...CONDITION_FIELDS, "idempotencyKey", "sequence", "issued"];
const EXPIRY_FIELDS = ["ttl", "expires"];
const PUT_FIELDS = ["value", "contentType", "metadata", "metadataText", ...EXPIRY_FIELDS];
const ADD_FIELDS = [...EXPIRY_FIELDS, "by", "min", "max"];

type FieldsByKind<Kind extends string> = Readonly<Record<Kind, readonly string[]>>;

const BATCH_FIELDS: FieldsByKind<BatchItemInput["kind"]> = {
  get: GET_FIELDS,
  put: [...WRITE_FIELDS, ...PUT_FIELDS, "ignoreTouches", "keepTtl"],
  delete: [...WRITE_FIELDS, "ignoreTouches", "listed"],
  add: [...WRITE_FIELDS, ...ADD_FIELDS],
  touch: [...WRITE_FIELDS, ...EXPIRY_FIELDS, "ifTtlBelow"],
  take: WRITE_FIELDS,
};

/** Without retry fields: the headers of the request cover all of its operations. */
const TRANSACTION_FIELDS: FieldsByKind<TransactionItemInput["kind"]> = {
  get: GET_FIELDS,
  put: [...CONDITION_FIELDS, ...PUT_FIELDS, "ignoreTouches", "keepTtl"],
  delete: [...CONDITION_FIELDS, "ignoreTouches"],
  add: [...CONDITION_FIELDS, ...ADD_FIELDS, "ignoreTouches"],
  check: [...CONDITION_FIELDS, "ignoreTouches"],
};

/** Also refuses fields that this kind of operation does not have. @throws Refusal */
function kindOf<Kind extends string>(item: BatchItem, fields: FieldsByKind<Kind>): Kind {
  const given = item["op"];
  if (typeof given !== "string" || !Object.hasOwn(fields, given)) {
    const kinds = Object.keys(fields);
    throw invalid(`Cannot read "op": want ${kinds.slice(0, -1).join(", ")} or ${kinds.at(-1)}`);
  }
  const op = given as Kind;
  const unknown = Object.keys(item).find((name) => !fields[op].includes(name));
  if (unknown === undefined) return op;
  throw invalid(
    `Unknown field "${unknown}": ${op === "add" ? "an" : "a"} ${op} has ${fields[op].join(", ")}`,
  );
}

/** The fields that batches and transactions have in common. */
class HttpOperation {
  readonly #form: BatchForm;
  protected readonly item: BatchItem;
  readonly #longValue: CutOperation["longValue"];
  readonly key: string | null;
  readonly valueBytes: number;

  constructor(form: BatchForm, { fields, longValue, bytes }: CutOperation) {
    this.#form = form;
    this.item = fields;
    this.#longValue = longValue;
    this.valueBytes = fields["value"] === undefined ? 0 : bytes;
    this.key = typeof fields["key"] === "string" ? fields["key"] : null;
  }

  get value(): Uint8Array | Iterable<Uint8Array> {
    const given = this.item["value"];
    const isCutOut = given === "" || (isBytes(given) && given.length === 0);
    const value = (isCutOut ? this.#longValue : null) ?? this.#form.readValue(given);
    if (value === null) throw malformedValue();
    return value;
  }

  get context(): string | null {
    return textField(this.item, "context");
  }

  get ifMatch(): EntityTags | null {
    return parseIfMatch("ifMatch", textField(this.item, "ifMatch"));
  }

  get ifNoneMatch(): EntityTags | null {
    return parseIfNoneMatch("ifNoneMatch", textField(this.item, "ifNoneMatch"));
  }

  get ignoreTouches(): boolean {
    return switchField(this.item, "ignoreTouches");
  }

  get keepTtl(): boolean {
    return switchField(this.item, "keepTtl");
  }

  get by(): number | null {
    return integerField(this.item, "by");
  }

  get min(): number | null {
    return integerField(this.item, "min");
  }

  get max(): number | null {
    return integerField(this.item, "max");
  }

  get contentType(): string | null {
    return textField(this.item, "contentType");
  }

  get metadata(): string | null {
    return metadataOf(this.item);
  }

  get expiry(): Expiry | null {
    return parseExpiry(secondsField(this.item, "ttl"), secondsField(this.item, "expires"));
  }
}

export class HttpTransactionOperation extends HttpOperation implements TransactionItemInput {
  get kind(): TransactionItemInput["kind"] {
    return kindOf(this.item, TRANSACTION_FIELDS);
  }
}

/** The Gyre-Write-Id of a batch, and how many operations each key has had so far. */
export interface BatchWriteIds {
  readonly header: string;
  readonly counts: Map<string | null, number>;
}

export class HttpBatchOperation extends HttpOperation implements BatchItemInput {
  readonly #writeId: string | null;
  /** Operations on the same key before this one. */
  readonly #earlier: number;

  constructor(form: BatchForm, cut: CutOperation, ids: BatchWriteIds | null) {
    super(form, cut);
    this.#writeId = ids?.header ?? null;
    this.#earlier = ids?.counts.get(this.key) ?? 0;
    ids?.counts.set(this.key, this.#earlier + 1);
  }

  get kind(): BatchItemInput["kind"] {
    return kindOf(this.item, BATCH_FIELDS);
  }

  get ifTtlBelow(): number | null {
    return parseSeconds("ifTtlBelow", secondsField(this.item, "ifTtlBelow"));
  }

  get idempotencyKey(): string | null {
    return textField(this.item, "idempotencyKey");
  }

  get listed(): string | null {
    return textField(this.item, "listed");
  }

  get sequence(): number | null {
    return integerField(this.item, "sequence");
  }

  get issuedMs(): number | null {
    return integerField(this.item, "issued");
  }

  get writeId(): WriteId | null {
    return parseWriteId(this.#writeId, this.#earlier);
  }
}

/** Null when absent. As with each field, no other value counts as absent. @throws Refusal */
function textField(item: BatchItem, name: string): string | null {
  const value = givenField(item, name);
  if (value === undefined) return null;
  if (typeof value !== "string") throw invalid(`Cannot read "${name}": want a string`);
  return value;
}

/** False when absent. @throws Refusal */
function switchField(item: BatchItem, name: string): boolean {
  const value = givenField(item, name) ?? false;
  if (typeof value !== "boolean") throw invalid(`Cannot read "${name}": want true or false`);
  return value;
}

/** Undefined when absent. @throws Refusal */
function secondsField(item: BatchItem, name: string): string | undefined {
  const value = givenField(item, name);
  if (value === undefined) return undefined;
  const seconds = numberOf(value);
  if (seconds === null) throw invalid(`Cannot read "${name}": want a number of seconds`);
  return String(seconds);
}

/** Null when absent. A number is judged as it was written, so none is rounded to a whole one. @throws Refusal */
function integerField(item: BatchItem, name: string): number | null {
  const value = givenField(item, name);
  if (value === undefined) return null;
  if (numberOf(value) === null) throw invalid(`Cannot read "${name}": want a whole number`);
  return parseInteger(`"${name}"`, String(value));
}

/**
 * Null is refused, because it is often an accident: JSON writes NaN as null, MessagePack writes undefined as nil, and
 * many programs use null for a missing ETag. Treating it as absent would silently drop a condition or a TTL.
 */
function givenField(item: BatchItem, name: string): unknown {
  const value = item[name];
  if (value !== null) return value;
  throw invalid(
    `Cannot read "${name}": it is null, which is also how JSON writes NaN and Infinity. Give it a value, or omit the field`,
  );
}

/** The metadata as JSON text, from `metadata` (any JSON; null means none) or `metadataText`. @throws Refusal */
function metadataOf(item: BatchItem): string | null {
  const given = textField(item, "metadataText");
  const value = item["metadata"] ?? null;
  if (value === null) return given;
  if (given !== null) throw invalid("metadata and metadataText are both given: want one of them");
  assertJson(value, METADATA_DEPTH_MAX);
  return JSON.stringify(value);
}

/** Each container takes two bytes. */
const METADATA_DEPTH_MAX = METADATA_BYTES_MAX / 2;

/** MessagePack has types that JSON lacks. @throws Refusal */
function assertJson(value: unknown, depthMax: number): void {
  if (typeof value === "number" && !Number.isFinite(value)) throw notJson(String(value));
  if (typeof value !== "object" || value === null || value instanceof WrittenNumber) return;
  if (isBytes(value)) throw notJson("bytes");
  if (value instanceof Unfit) throw notJson(value.what);
  if (depthMax === 0) throw metadataTooLong();
  for (const part of Object.values(value)) assertJson(part, depthMax - 1);
}

function notJson(what: string): Refusal {
  return invalid(`Cannot read "metadata": it holds ${what}, which JSON cannot represent`);
}
