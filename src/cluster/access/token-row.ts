/**
 * An access token as nodes store and exchange it. The body is immutable, and even a node that does not understand it
 * passes it on. Only `isRevoked` changes, and only to true, so merging is commutative and idempotent.
 */
import { decode, encode } from "@msgpack/msgpack";
import { isTokenId } from "../../core/access/access-token.ts";
import { type Grant, RIGHTS, type Right } from "../../core/access/permit.ts";
import { compareBytes } from "../../core/base/bytes.ts";
import {
  EXPIRED_TOKEN_KEPT_MS,
  KEY_BYTES_MAX,
  TOKEN_GRANTS_MAX,
  TOKEN_NAME_CHARACTERS_MAX,
  TOKENS_MAX,
} from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { WireFields, WireValue } from "../peers/wire/peer-channel.ts";
import {
  asFields,
  badField,
  readArray,
  readBoolean,
  readBytes,
  readInt,
  readString,
} from "../peers/wire/wire-read.ts";
import type { StoredToken, TokenContent, TokenView } from "./client-access.ts";

export type TokenRow = StoredToken;

const DIGEST_BYTES = 32;
/** Fits TOKEN_GRANTS_MAX grants with the longest prefixes. */
const BODY_BYTES_MAX = 16 * 1024;
const BODY_FIELDS = 5;
/** And a fourth, if the grant has a `firstId` or is void. */
const GRANT_FIELDS = 3;
/** In place of `firstId`. */
const VOID = 0;
const U32_MAX = 0xffff_ffff;
const NAMESPACE_CHARACTERS_MAX = 63;
/** Later versions may define more rights. */
const GRANT_RIGHTS_MAX = 64;

export function encodeRow(row: TokenRow): WireFields {
  return [row.id, row.isRevoked, row.body];
}

/** @throws BadMessageError */
export function decodeRow(value: WireValue | undefined): TokenRow {
  const fields = asFields(value, "token", 3);
  const id = readString(fields, 0, "token.id", 16);
  if (!isTokenId(id)) throw badField("token.id", "16 hex digits");
  return {
    id,
    isRevoked: readBoolean(fields, 1, "token.isRevoked"),
    body: readBytes(fields, 2, "token.body", BODY_BYTES_MAX).slice(),
  };
}

/** Whether peers would accept the row, and this version can read it. */
export function isSoundRow(row: TokenRow): boolean {
  const content = orNull(() => decodeContent(decodeRow(encodeRow(row)).body));
  return content?.digest.length === DIGEST_BYTES;
}

/** Merges two rows with the same id. If two tokens collide on an id, all nodes keep the same one. */
export function mergeRows(a: TokenRow, b: TokenRow): TokenRow {
  const kept = compareBytes(a.body, b.body) >= 0 ? a : b;
  const isRevoked = a.isRevoked || b.isRevoked;
  return kept.isRevoked === isRevoked ? kept : { ...kept, isRevoked };
}

/** Whether merging `row` into `other` would change it. */
export function addsTo(row: TokenRow, other: TokenRow): boolean {
  return (row.isRevoked && !other.isRevoked) || compareBytes(row.body, other.body) > 0;
}

/**
 * The tokens to evict above TOKENS_MAX: the first to expire, if that was long before `nowMs` and the newest creation.
 * Expiries up to `floorMs` qualify whatever the time, so a token is evicted again if a stale copy returns.
 */
export function evictedOf<T extends TokenView>(all: T[], nowMs: number, floorMs: number): T[] {
  const newestMs = all.reduce((ms, { createdAtMs }) => Math.max(ms, createdAtMs), 0);
  const cutoffMs = Math.max(floorMs, Math.min(nowMs, newestMs) - EXPIRED_TOKEN_KEPT_MS);
  return all
    .filter(({ expiresAtMs }) => expiresAtMs !== 0 && expiresAtMs <= cutoffMs)
    .sort((a, b) => a.expiresAtMs - b.expiresAtMs || (a.id < b.id ? -1 : 1))
    .slice(0, Math.max(0, all.length - TOKENS_MAX));
}

export function encodeContent(content: TokenContent): Uint8Array {
  const { digest, name, createdAtMs, expiresAtMs, grants } = content;
  return encode([digest, name, createdAtMs, expiresAtMs, (grants ?? []).map(encodeGrant)]);
}

function encodeGrant({ allow, namespace, prefix, firstId, isVoid }: Grant): WireFields {
  const binding = isVoid === true ? VOID : firstId;
  return [[...allow], namespace, prefix, ...(binding === undefined ? [] : [binding])];
}

/**
 * `grants` is null if the body has unknown fields or rights: ignoring a newer version's restriction would grant too
 * much. @throws BadMessageError if the body is malformed
 */
export function decodeContent(body: Uint8Array): TokenContent {
  const fields = asFields(decode(body) as WireValue, "token.body");
  return {
    digest: readBytes(fields, 0, "token.digest", DIGEST_BYTES),
    name: readString(fields, 1, "token.name", TOKEN_NAME_CHARACTERS_MAX),
    createdAtMs: readInt(fields, 2, "token.createdAtMs", 0, Number.MAX_SAFE_INTEGER),
    expiresAtMs: readInt(fields, 3, "token.expiresAtMs", 0, Number.MAX_SAFE_INTEGER),
    grants: fields.length === BODY_FIELDS ? readGrants(fields[4]) : null,
  };
}

function readGrants(value: WireValue | undefined): readonly Grant[] | null {
  const grants = asFields(value, "token.grants", TOKEN_GRANTS_MAX).map(readGrant);
  return grants.every((grant) => grant !== null) ? grants : null;
}

function readGrant(value: WireValue): Grant | null {
  const fields = asFields(value, "grant");
  const allow = readArray(fields, 0, "grant.allow", GRANT_RIGHTS_MAX);
  const binding = fields.length === GRANT_FIELDS ? {} : readBinding(fields);
  if (binding === null || !allow.every(isRight)) return null;
  const namespace = fields[1] ?? null;
  return {
    allow,
    namespace:
      namespace === null
        ? null
        : readString(fields, 1, "grant.namespace", NAMESPACE_CHARACTERS_MAX),
    prefix: readString(fields, 2, "grant.prefix", KEY_BYTES_MAX),
    ...binding,
  };
}

function readBinding(fields: WireFields): Pick<Grant, "firstId" | "isVoid"> | null {
  if (fields.length !== GRANT_FIELDS + 1 || typeof fields[GRANT_FIELDS] !== "number") return null;
  const firstId = readInt(fields, GRANT_FIELDS, "grant.firstId", VOID, U32_MAX);
  return firstId === VOID ? { isVoid: true } : { firstId };
}

function isRight(value: WireValue): value is Right {
  return typeof value === "string" && (RIGHTS as readonly string[]).includes(value);
}
