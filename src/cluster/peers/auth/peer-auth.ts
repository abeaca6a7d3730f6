/**
 * Authenticates every peer request and response without relying on clocks; a forged acknowledgement would lose data. In
 * a hello exchange both sides prove with fresh nonces that they know the cluster secret, and derive two session keys.
 * Each request then carries a sequence number that the receiver accepts once. For the grammar, the MACs and an example
 * see docs/internals/protocol/authentication.md.
 *
 * This file has the shared code. The caller's side is peer-sessions.ts, the receiver's is peer-authenticator.ts.
 */
import {
  base64UrlDecode,
  base64UrlEncode,
  concatBytes,
  utf8Encode,
  utf8Length,
  utf8Write,
} from "../../../core/base/bytes.ts";
import { type NodeId, parseNodeId } from "../../../core/base/ids.ts";
import { passingBytes } from "../../../core/base/slab.ts";
import type { Crypto } from "../../../env/crypto.ts";
import type { Keyring } from "./keyring.ts";

export const HELLO_PATH = "/peer/v1/hello";
export const MESSAGES_PATH = "/peer/v1/messages";
export const STREAM_PATH = "/peer/v1/stream";

/** The status of a signed refusal of expired messages. None was executed, and the caller must open a new session. */
export const EXPIRED_STATUS = 408;

/** Separators in headers and in signed text. Neither can occur in a field, so parsing is unambiguous. */
const FIELD_END = ".";
const LINE_END = "\n";

export const NONCE_BYTES = 16;
const MAC_BYTES = 32;
/** 32 bytes in base64url without padding. */
const DIGEST_CHARACTERS = 43;

/** One key per direction, so that a request is never valid as a response. */
export interface SessionKeys {
  readonly request: Uint8Array;
  readonly response: Uint8Array;
}

/**
 * Refusals signed with the keyring's key, because there is no session. `wrong_node` is only for a hello: a third node
 * could be tricked into signing it for a request that the real target executed.
 */
export type RefusalCode = "rehello" | "wrong_node";

export function joinFields(...fields: readonly string[]): string {
  return fields.join(FIELD_END);
}

/** Allocates from a slab: each request to a peer needs four of these. */
function signedBytes(context: string, header: string): Uint8Array {
  const text = context + LINE_END + header;
  const bytes = passingBytes.take(utf8Length(text));
  utf8Write(bytes, 0, text);
  return bytes;
}

/** Appends a MAC over the context and the header. */
export function sealHeader(
  crypto: Crypto,
  key: Uint8Array,
  context: string,
  header: string,
): string {
  const mac = crypto.hmacSha256(key, signedBytes(context, header));
  return header + FIELD_END + base64UrlEncode(mac);
}

/** Returns the header without its MAC, or undefined if the MAC is wrong for this context. Constant-time. */
export function openHeader(
  crypto: Crypto,
  key: Uint8Array,
  context: string,
  sealed: string,
): string | undefined {
  const end = sealed.length - DIGEST_CHARACTERS - 1;
  if (end <= 0 || sealed[end] !== FIELD_END) return undefined;
  const given = decodeBase64Url(sealed.slice(end + 1));
  if (given?.length !== MAC_BYTES) return undefined;
  const header = sealed.slice(0, end);
  const mac = crypto.hmacSha256(key, signedBytes(context, header));
  return crypto.equal(mac, given) ? header : undefined;
}

export function decodeBase64Url(text: string): Uint8Array | undefined {
  try {
    return base64UrlDecode(text);
  } catch {
    return undefined;
  }
}

export function nodeIdOf(text: string): NodeId | undefined {
  try {
    return parseNodeId(text);
  } catch {
    return undefined;
  }
}

export function bodyDigest(crypto: Crypto, body: Uint8Array): string {
  return base64UrlEncode(crypto.sha256(body));
}

export function helloContext(): string {
  return `gyre peer hello 1${LINE_END}${HELLO_PATH}`;
}

/** A hello response is bound to the whole hello, including its nonce and MAC. */
export function helloResponseContext(hello: string): string {
  return `gyre peer hello answer 1${LINE_END}${hello}`;
}

export function requestContext(path: string, bodyBytes: number): string {
  return `gyre peer request 1${LINE_END}${path}${LINE_END}${bodyBytes}`;
}

export function responseContext(
  sessionId: string,
  sequence: number,
  status: number,
  bodyBytes: number,
): string {
  return `gyre peer answer 1${LINE_END}${sessionId}${LINE_END}${sequence}${LINE_END}${status}${LINE_END}${bodyBytes}`;
}

/** A refusal without a session is bound to the whole header of the request that it refuses. */
export function refusalContext(path: string, status: number, request: string): string {
  return `gyre peer refusal 1${LINE_END}${path}${LINE_END}${status}${LINE_END}${request}`;
}

export function upgradeContext(): string {
  return `gyre peer upgrade 1${LINE_END}${STREAM_PATH}`;
}

export function upgradeResponseContext(upgrade: string): string {
  return `gyre peer upgrade answer 1${LINE_END}${upgrade}`;
}

/** `upgrade` and `response` are whole headers. Each has a fresh nonce, so no two streams have the same keys. */
export function deriveStreamKeys(
  crypto: Crypto,
  session: SessionKeys,
  upgrade: string,
  response: string,
): SessionKeys {
  const salt = utf8Encode(upgrade + LINE_END + response);
  return {
    request: crypto.hkdfSha256(session.request, salt, "gyre/1/stream", MAC_BYTES),
    response: crypto.hkdfSha256(session.response, salt, "gyre/1/stream", MAC_BYTES),
  };
}

/** Both nonces are fresh, so the keys of a session were never used before and are never derived again. */
export function deriveSessionKeys(
  crypto: Crypto,
  keyring: Keyring,
  session: {
    readonly keyId: string;
    readonly source: string;
    readonly target: string;
    readonly sessionId: string;
    readonly sourceNonce: Uint8Array;
    readonly targetNonce: Uint8Array;
  },
): SessionKeys | undefined {
  const request = keyring.find("peer-request", session.keyId);
  const response = keyring.find("peer-response", session.keyId);
  if (request === undefined || response === undefined) return undefined;
  const salt = concatBytes(session.sourceNonce, session.targetNonce);
  const info = `gyre/1/session/${session.source}/${session.target}/${session.sessionId}`;
  return {
    request: crypto.hkdfSha256(request.key, salt, info, MAC_BYTES),
    response: crypto.hkdfSha256(response.key, salt, info, MAC_BYTES),
  };
}
