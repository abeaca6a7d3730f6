/** Converts a key of Deno KV, a tuple in FoundationDB's encoding, to text. Distinct tuples give distinct texts. */
import { bytesToHex } from "../../core/base/bytes.ts";
import { textOrUndefined } from "../../program/text/output.ts";
import { ByteCursor, viewOf } from "./byte-cursor.ts";

const BYTES = 0x01;
const STRING = 0x02;
/** An integer's code differs from this one by its length in bytes, downwards if it is negative. */
const INTEGER_ZERO = 0x14;
/** At this difference, the length is in the next byte. */
const INTEGER_LONG = 9;
const DOUBLE = 0x21;
const FALSE = 0x26;
const TRUE = 0x27;

const ESCAPES: Readonly<Record<string, string>> = { "%": "%25", "/": "%2F", "~": "%7E" };

/** `["users", 7, "a/b"]` becomes `users/~7/a%2Fb`. @throws TypeError */
export function decodeDenoKey(bytes: Uint8Array): string {
  const input = new ByteCursor(bytes);
  const parts: string[] = [];
  while (!input.isAtEnd)
    parts.push(input.accept(STRING) ? stringPart(input) : `~${otherPart(input)}`);
  return parts.join("/");
}

function stringPart(input: ByteCursor): string {
  const text = textOrUndefined(terminated(input));
  if (text === undefined) throw new TypeError("damaged: a part of the key is not UTF-8");
  return text.replaceAll(/^~|[%/]/g, (character) => ESCAPES[character] ?? character);
}

function otherPart(input: ByteCursor): string {
  const code = input.byte();
  if (code === BYTES) return `0x${bytesToHex(terminated(input))}`;
  if (code === FALSE || code === TRUE) return String(code === TRUE);
  if (code === DOUBLE) return double(input.take(8));
  const distance = Math.abs(code - INTEGER_ZERO);
  if (distance > INTEGER_LONG)
    throw new TypeError(`damaged: a part of the key has the unknown type ${code}`);
  const mask = code < INTEGER_ZERO ? 0xff : 0;
  const length = distance === INTEGER_LONG ? input.byte() ^ mask : distance;
  const digits = bytesToHex(input.take(length).map((byte) => byte ^ mask));
  return `${mask === 0 ? "" : "-"}${BigInt(`0x0${digits}`)}n`;
}

/** Ends at a zero byte. A zero in the content is followed by 0xff. */
function terminated(input: ByteCursor): Uint8Array {
  const bytes: number[] = [];
  for (let byte = input.byte(); byte !== 0 || input.accept(0xff); byte = input.byte())
    bytes.push(byte);
  return Uint8Array.from(bytes);
}

/** To sort as bytes, a positive number has its sign bit inverted, and a negative one all bits. */
function double(bytes: Uint8Array): string {
  const isNegative = (bytes[0] as number) < 0x80;
  const value = isNegative
    ? viewOf(bytes.map((byte) => ~byte)).getFloat64(0)
    : -viewOf(bytes).getFloat64(0);
  return Object.is(value, -0) ? "-0" : String(value);
}
