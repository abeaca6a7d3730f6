/** Embeds stored values in responses: small ones as bytes, large ones through a reader. */
import { base64Encode, isBytes, utf8Encode } from "../../core/base/bytes.ts";
import type { ValueSource } from "../../service/service.ts";
import type { Segment } from "../message/segments.ts";

/** A value inside a structured response. It is read only when the stream reaches it. */
export class FieldValue {
  readonly source: ValueSource;
  readonly bytes: number;

  constructor(source: ValueSource, bytes: number) {
    this.source = source;
    this.bytes = bytes;
  }
}

/** Shorter values are encoded at once, which is cheaper than a segment. */
const SHORT_BYTES = 4096;

export function base64Field(source: ValueSource, bytes: number): string | FieldValue {
  const isShort = isBytes(source) && bytes <= SHORT_BYTES;
  return isShort ? base64Encode(source) : new FieldValue(source, bytes);
}

type Fields = Readonly<Record<string, unknown>>;

/** True for an object that has a FieldValue as a field, or inside an object in an array field. */
export function holdsValue(value: unknown): value is Fields {
  if (typeof value !== "object" || value === null) return false;
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const name in value) {
    const field = (value as Fields)[name];
    if (field instanceof FieldValue || (Array.isArray(field) && field.some(holdsValue)))
      return true;
  }
  return false;
}

/** JSON with base64 values and a final line feed. REQUIRES: values are placed where `holdsValue` finds them. */
export function jsonSegments(value: unknown): readonly Segment[] {
  const segments: Segment[] = [];
  let text = "";
  const write = (part: unknown): void => {
    if (part instanceof FieldValue) {
      segments.push(utf8Encode(`${text}"`));
      segments.push({ source: part.source, start: 0, end: part.bytes, isBase64: true });
      text = '"';
    } else if (Array.isArray(part) && part.some(holdsValue)) {
      part.forEach((each, index) => {
        text += index === 0 ? "[" : ",";
        write(each);
      });
      text += "]";
    } else if (holdsValue(part)) {
      let mark = "{";
      for (const [name, field] of Object.entries(part)) {
        if (field === undefined) continue;
        text += `${mark}${JSON.stringify(name)}:`;
        write(field);
        mark = ",";
      }
      text += "}";
    } else text += JSON.stringify(part);
  };
  write(value);
  segments.push(utf8Encode(`${text}\n`));
  return segments;
}
