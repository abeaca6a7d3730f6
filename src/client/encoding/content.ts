import { parseJson } from "../../core/encoding/json-numbers.ts";
import { GyreError } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { checkSchema, type SchemaOption, validateNow } from "../contract/schema.ts";
import type { BatchResult, GyreValue, Resolver } from "../contract/types.ts";
import { type Bytes, fromBase64, fromUtf8, toBytes } from "../contract/wire.ts";
import { pick, withInherited } from "./inherited.ts";

abstract class Content<Full> {
  abstract readonly bytes: Bytes;
  readonly #key: string | undefined;

  /** `key` is only for the errors of `json`. */
  constructor(fields: Fields<Full>, key: string | undefined) {
    Object.assign(this, fields);
    this.#key = key;
  }

  text(): string {
    return fromUtf8(this.bytes);
  }

  json<T>(options?: SchemaOption<unknown, T>): T {
    const schema = schemaOf("json", options);
    const value = parseValue(this.text(), this.#key, JSON.parse);
    return (schema ? validateNow(schema, "stored value", this.#key ?? "", value) : value) as T;
  }
}

/** @throws TypeError for anything but a schema in these options. */
export function schemaOf(
  method: string,
  options: SchemaOption | undefined,
): SchemaOption["schema"] {
  refuseUnknown(method, options, { schema: true });
  checkSchema(options?.schema);
  return options?.schema;
}

/** Like `json()`, for a value that will be written back: a number that JavaScript would round keeps its digits. */
export function exactJson<T>(value: GyreValue, key: string): T {
  return parseValue(value.text(), key, (text) => parseJson(text, "value")) as T;
}

function parseValue(
  text: string,
  key: string | undefined,
  parse: (text: string) => unknown,
): unknown {
  try {
    // A JSON parser may ignore a byte order mark (RFC 8259, section 8.1), which editors on Windows write.
    return parse(text.replace(/^\uFEFF/, ""));
  } catch (cause) {
    const what = `Cannot read the value of ${JSON.stringify(key)} as JSON`;
    throw new SyntaxError(`${what}: ${(cause as Error).message}`, { cause });
  }
}

type Fields<T> = Omit<T, "text" | "json">;

export class Value extends Content<GyreValue> implements GyreValue {
  declare readonly bytes: Bytes;
  declare readonly contentType: string;
  declare readonly metadata: unknown;
  declare readonly expires: number | null;
}

type Origin = Pick<HttpResponse, "headers" | "endpoint">;

export class Result extends Content<BatchResult> implements BatchResult {
  declare readonly status: number;
  declare readonly value?: string;
  declare readonly error?: Readonly<Record<string, unknown>>;
  readonly #origin: Origin;

  constructor(fields: Fields<BatchResult>, origin: Origin, key?: string) {
    super(fields, key);
    this.#origin = pick(origin, "headers", "endpoint");
  }

  get bytes(): Bytes {
    const { value, status, error } = this;
    if (value !== undefined) return fromBase64(value);
    if (!error) throw new TypeError(`A result of status ${status} has no value`);
    // The problem document of a batch item has no `type`. Without one, a 404 would count as a wrong address.
    throw new GyreError({ ...this.#origin, status }, { type: "/docs#", ...error });
  }
}

/** REQUIRES at least one value, the newest first. */
export function resolved(values: readonly GyreValue[], resolve: Resolver, key: string): GyreValue {
  const made = resolve(values);
  const isValue = typeof made === "object" && "bytes" in made;
  return new Value(
    {
      ...(values[0] as GyreValue),
      ...(isValue
        ? withInherited(made, "bytes contentType metadata expires")
        : { bytes: toBytes(made) }),
    },
    key,
  );
}
