/**
 * The text form of an access token: `gyre_<id>_<secret>`. The id is public and appears in logs. The secret is shown
 * once, when the token is created, and nodes store only its SHA-256.
 */
import { bytesToHex } from "../base/bytes.ts";

export interface AccessToken {
  /** 16 lower-case hex digits. */
  readonly id: string;
  /** 40 lower-case hex digits. */
  readonly secret: string;
}

/** Long enough that random ids do not collide. */
export const TOKEN_ID_BYTES = 8;
/** Too long to guess by brute force, so a plain hash is enough to store it. */
export const TOKEN_SECRET_BYTES = 20;

const TOKEN = /^gyre_([0-9a-f]{16})_([0-9a-f]{40})$/;
const TOKEN_ID = /^[0-9a-f]{16}$/;
/** Distinguishes tokens from metric names, which also start with `gyre_` but never have eight hex digits in a row. */
const SECRET_PART = /[0-9a-f]{8}/;

/** REQUIRES: TOKEN_ID_BYTES and TOKEN_SECRET_BYTES random bytes. */
export function makeToken(idBytes: Uint8Array, secretBytes: Uint8Array): AccessToken {
  return { id: bytesToHex(idBytes), secret: bytesToHex(secretBytes) };
}

export function tokenText({ id, secret }: AccessToken): string {
  return `gyre_${id}_${secret}`;
}

/** Returns undefined unless the text is a complete token. */
export function parseToken(text: string): AccessToken | undefined {
  const [, id, secret] = TOKEN.exec(text) ?? [];
  return id === undefined || secret === undefined ? undefined : { id, secret };
}

export function isTokenId(text: string): boolean {
  return TOKEN_ID.test(text);
}

/** Redacts each token in the text, even a malformed one, to `gyre_<id>_...`. Use it on all output for people. */
export function hideTokens(text: string): string {
  if (!text.includes("gyre_")) return text;
  return text.replaceAll(/gyre_\S+/g, (word) => {
    const id = /^[0-9A-Za-z]{0,16}/.exec(word.slice(5))?.[0] ?? "";
    return SECRET_PART.test(word.slice(5 + id.length)) ? `gyre_${id}_...` : word;
  });
}

/** The id that a text such as an Authorization header claims, however damaged the rest is. */
export function tokenIdIn(text: string): string | undefined {
  return /gyre_([0-9a-f]{16})_/.exec(text)?.[1];
}
