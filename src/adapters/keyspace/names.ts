/**
 * Maps a host's keys, which are any strings, to names that Gyre accepts (docs/internals/adapter-format.md#keys). A name
 * is the prefix and the key. If that is not a legal key, the name is its start and a digest, and the value begins with
 * the key:
 *
 *   name  = head "#sha256:" hex(SHA-256(JSON(prefix + key)))
 *   value = JSON(key) LF content
 *
 * `outer` is the client's own prefix. It is no part of a name, but takes its room in the whole key.
 */
import { wrongType } from "../../client/contract/checks.ts";
import { refusePartialPrefix } from "../../client/contract/ranges.ts";
import { type Bytes, fromUtf8, toBytes } from "../../client/contract/wire.ts";

const NAME_BYTES_MAX = 512;
/** Leaves room for the digest. */
const HEAD_BYTES_MAX = 440;
/** Below the head's size, so that every name begins with its whole prefix. */
const PREFIX_BYTES_MAX = 256;
const DIGEST = /#sha256:[0-9a-f]{64}$/;
const LONE_SURROGATE = /\p{Surrogate}/u;
export const LINE_FEED = 10;

/** @throws TypeError */
export function checkPrefix(prefix: string, outer: string): void {
  if (typeof prefix !== "string") throw wrongType("prefix", prefix, "a string");
  if (LONE_SURROGATE.test(prefix) || toBytes(outer + prefix).length > PREFIX_BYTES_MAX)
    throw new TypeError(
      `Cannot use this prefix: want up to ${PREFIX_BYTES_MAX} bytes of UTF-8${outer && ", with that of the client"}`,
    );
  // Clearing "app" would delete the keys of "apple".
  refusePartialPrefix(prefix);
}

export async function nameOf(prefix: string, key: string, outer: string): Promise<string> {
  if (typeof key !== "string") throw wrongType("a key", key, "a string");
  const whole = prefix + key;
  const isLegal =
    whole !== "" && !LONE_SURROGATE.test(whole) && toBytes(outer + whole).length <= NAME_BYTES_MAX;
  // A key that only looks hashed is hashed too, or it could address the value of another.
  if (isLegal && !isHashed(whole)) return whole;
  return hashedName(headOf(whole, outer), await digestOf(whole));
}

/** A name for the adapter's own data about `name`. No key leads to it. Listings skip it if it holds no LF. */
export async function sideName(name: string, purpose: string, outer: string): Promise<string> {
  return hashedName(headOfName(name, outer), await digestOf([name, purpose]));
}

async function digestOf(value: unknown): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", toBytes(JSON.stringify(value)));
  return hexOf(new Uint8Array(digest));
}

export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** REQUIRES: 64 hex digits. */
export function hashedName(head: string, digits: string): string {
  return `${head}#sha256:${digits}`;
}

/** The head of the key that has this name. */
export function headOfName(name: string, outer: string): string {
  return isHashed(name) ? withoutDigest(name) : headOf(name, outer);
}

/** The head of a hashed name. Any other name is returned whole. */
export function withoutDigest(name: string): string {
  return name.replace(DIGEST, "");
}

export function isHashed(name: string): boolean {
  return DIGEST.test(name);
}

/** The start that the names of all keys which begin with `text` have in common. */
export function headOf(text: string, outer: string): string {
  const [wellFormed = ""] = text.split(LONE_SURROGATE, 1);
  const room = new Uint8Array(HEAD_BYTES_MAX - toBytes(outer).length);
  const { read } = new TextEncoder().encodeInto(wellFormed, room);
  return wellFormed.slice(0, read);
}

/** The value to store under `name`. */
export function wrap(name: string, key: string, content: Bytes): Bytes {
  if (!isHashed(name)) return content;
  const header = toBytes(`${JSON.stringify(key)}\n`);
  const value = new Uint8Array(header.length + content.length);
  value.set(header);
  value.set(content, header.length);
  return value;
}

/** A counter has no header and no line feed, and so is returned whole. */
export function contentOf(name: string, value: Bytes): Bytes {
  return isHashed(name) ? value.slice(value.indexOf(LINE_FEED) + 1) : value;
}

/** The key in the value of a hashed name. Undefined for a value that `wrap` did not make. */
export function wrappedKey(value: Bytes): string | undefined {
  try {
    const key: unknown = JSON.parse(fromUtf8(value.subarray(0, value.indexOf(LINE_FEED) + 1)));
    return typeof key === "string" ? key : undefined;
  } catch {
    return undefined;
  }
}
