/**
 * Typed readers for the fields of peer messages. A peer is authenticated but not trusted to be of the same build: every
 * field is checked for type and bounds before it is used, and the refusal names the field.
 */
import { isBytes, isWellFormed } from "../../../core/base/bytes.ts";
import { counted } from "../../../core/base/counted.ts";
import { PeerError, type WireFields, type WireValue } from "./peer-channel.ts";

/** The refusal `bad_message`: the message was not executed, and retrying cannot help. */
export class BadMessageError extends PeerError {
  constructor(message: string, options?: { cause?: unknown }) {
    super("refused", "bad_message", message, options);
  }
}

export function badField(name: string, want: string, cause?: unknown): BadMessageError {
  return new BadMessageError(`Cannot read field ${name}: want ${want}`, { cause });
}

/** At most `charactersMax` UTF-16 units, well-formed. @throws BadMessageError */
export function readString(
  fields: WireFields,
  index: number,
  name: string,
  charactersMax: number,
): string {
  const value = fields[index];
  if (typeof value !== "string" || value.length > charactersMax || !isWellFormed(value)) {
    throw badField(name, `a string of at most ${counted(charactersMax, "character")}`);
  }
  return value;
}

/** An integer of min .. max. @throws BadMessageError */
export function readInt(
  fields: WireFields,
  index: number,
  name: string,
  min: number,
  max: number,
): number {
  const value = fields[index];
  if (typeof value !== "number" || !Number.isInteger(value) || value < min || value > max) {
    throw badField(name, `an integer of ${min} to ${max}`);
  }
  return value;
}

/** A finite number of min .. max, fractions allowed. @throws BadMessageError */
export function readNumber(
  fields: WireFields,
  index: number,
  name: string,
  min: number,
  max: number,
): number {
  const value = fields[index];
  // Written so that NaN, which compares false with everything, is refused.
  if (typeof value !== "number" || !(value >= min && value <= max)) {
    throw badField(name, `a number of ${min} to ${max}`);
  }
  return value;
}

/** @throws BadMessageError */
export function readBoolean(fields: WireFields, index: number, name: string): boolean {
  const value = fields[index];
  if (typeof value !== "boolean") throw badField(name, "a boolean");
  return value;
}

/** Returns a view of the request: copy it to keep it. @throws BadMessageError */
export function readBytes(
  fields: WireFields,
  index: number,
  name: string,
  bytesMax: number,
): Uint8Array {
  const value = fields[index];
  if (!isBytes(value) || value.length > bytesMax) {
    throw badField(name, `at most ${counted(bytesMax, "byte")}`);
  }
  return value;
}

/** As readBytes, or null where null was sent. @throws BadMessageError */
export function readBytesOrNull(
  fields: WireFields,
  index: number,
  name: string,
  bytesMax: number,
): Uint8Array | null {
  return fields[index] === null ? null : readBytes(fields, index, name, bytesMax);
}

/** @throws BadMessageError */
export function readArray(
  fields: WireFields,
  index: number,
  name: string,
  itemsMax: number,
): WireFields {
  return asFields(fields[index], name, itemsMax);
}

/** For a field that is itself a list of fields. @throws BadMessageError */
export function asFields(
  value: WireValue | undefined,
  name: string,
  itemsMax = Number.MAX_SAFE_INTEGER,
): WireFields {
  if (!Array.isArray(value) || value.length > itemsMax) {
    throw badField(name, `a list of at most ${counted(itemsMax, "item")}`);
  }
  // Array.isArray narrows a readonly array to any[]; the element type is known from the decoder.
  return value as WireFields;
}

/** Wraps a parser such as parseNodeId, turning its TypeError into a refusal. @throws BadMessageError */
export function readParsed<T>(
  fields: WireFields,
  index: number,
  name: string,
  charactersMax: number,
  parse: (text: string) => T,
): T {
  const text = readString(fields, index, name, charactersMax);
  try {
    return parse(text);
  } catch (error) {
    throw badField(name, "a valid value", error);
  }
}
