/** One decoded operation of a batch as an input of the service. Getters throw a Refusal for a malformed field. */
import type { EntityTags } from "../../replication/replica/requests.ts";
import type { BatchItemInput, Expiry } from "../../service/inputs.ts";
import { invalid } from "../../service/refusal.ts";
import type { WriteId } from "../../service/resent-adds.ts";
import { parseIfMatch, parseIfNoneMatch } from "../request/entity-tags.ts";
import { parseExpiry } from "../request/options.ts";
import { parseWriteId } from "../request/write-id.ts";
import type { BatchForm } from "./batch-codec.ts";
import type { BatchItem, CutOperation } from "./batch-cutter.ts";
import { integerField, metadataOf, secondsField, textField } from "./batch-fields.ts";
import { malformedValue } from "./long-value.ts";

const GET_FIELDS = ["op", "key"];
const DELETE_FIELDS = [
  "op",
  "key",
  "context",
  "ifMatch",
  "ifNoneMatch",
  "idempotencyKey",
  "sequence",
  "issued",
];
const PUT_FIELDS = [
  ...DELETE_FIELDS,
  "value",
  "contentType",
  "metadata",
  "metadataText",
  "ttl",
  "expires",
];
const TOUCH_FIELDS = [...DELETE_FIELDS, "ttl", "expires"];
const FIELDS: Readonly<Record<BatchItemInput["kind"], readonly string[]>> = {
  get: GET_FIELDS,
  put: PUT_FIELDS,
  delete: DELETE_FIELDS,
  add: [...TOUCH_FIELDS, "by", "min", "max"],
  touch: TOUCH_FIELDS,
  take: DELETE_FIELDS,
};

function isKind(op: unknown): op is BatchItemInput["kind"] {
  return typeof op === "string" && Object.hasOwn(FIELDS, op);
}

/** The Gyre-Write-Id of a batch, and how many operations each key has had so far. */
export interface BatchWriteIds {
  readonly header: string;
  readonly counts: Map<string | null, number>;
}

export class HttpBatchOperation implements BatchItemInput {
  readonly #form: BatchForm;
  readonly #item: BatchItem;
  readonly #longValue: CutOperation["longValue"];
  readonly #writeId: string | null;
  /** Operations on the same key before this one. */
  readonly #earlier: number;
  readonly key: string | null;
  readonly valueBytes: number;

  constructor(
    form: BatchForm,
    { fields, longValue, bytes }: CutOperation,
    ids: BatchWriteIds | null,
  ) {
    this.#form = form;
    this.#item = fields;
    this.#longValue = longValue;
    this.valueBytes = fields["value"] === undefined ? 0 : bytes;
    this.key = typeof fields["key"] === "string" ? fields["key"] : null;
    this.#writeId = ids?.header ?? null;
    this.#earlier = ids?.counts.get(this.key) ?? 0;
    ids?.counts.set(this.key, this.#earlier + 1);
  }

  /** Also refuses fields that this kind of operation does not have. */
  get kind(): BatchItemInput["kind"] {
    const op = this.#item["op"];
    if (!isKind(op)) throw invalid('Cannot read "op": want get, put, delete, add, touch or take');
    const unknown = Object.keys(this.#item).find((name) => !FIELDS[op].includes(name));
    if (unknown === undefined) return op;
    throw invalid(
      `Unknown field "${unknown}": ${op === "add" ? "an" : "a"} ${op} has ${FIELDS[op].join(", ")}`,
    );
  }

  get value(): Uint8Array | Iterable<Uint8Array> {
    const given = this.#item["value"];
    const isCutOut = given === "" || (given instanceof Uint8Array && given.length === 0);
    const value = (isCutOut ? this.#longValue : null) ?? this.#form.readValue(given);
    if (value === null) throw malformedValue();
    return value;
  }

  get context(): string | null {
    return textField(this.#item, "context");
  }

  get ifMatch(): EntityTags | null {
    return parseIfMatch("ifMatch", textField(this.#item, "ifMatch"));
  }

  get ifNoneMatch(): EntityTags | null {
    return parseIfNoneMatch("ifNoneMatch", textField(this.#item, "ifNoneMatch"));
  }

  get idempotencyKey(): string | null {
    return textField(this.#item, "idempotencyKey");
  }

  get sequence(): number | null {
    return integerField(this.#item, "sequence");
  }

  get issuedMs(): number | null {
    return integerField(this.#item, "issued");
  }

  get writeId(): WriteId | null {
    return parseWriteId(this.#writeId, this.#earlier);
  }

  get by(): number | null {
    return integerField(this.#item, "by");
  }

  get min(): number | null {
    return integerField(this.#item, "min");
  }

  get max(): number | null {
    return integerField(this.#item, "max");
  }

  get contentType(): string | null {
    return textField(this.#item, "contentType");
  }

  get metadata(): string | null {
    return metadataOf(this.#item);
  }

  get expiry(): Expiry | null {
    return parseExpiry(secondsField(this.#item, "ttl"), secondsField(this.#item, "expires"));
  }
}
