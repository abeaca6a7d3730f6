/** The rules for what a put or delete writes. A broken one throws a Refusal, or defers it (receipts.ts). */
import { isBytes, utf8Encode, utf8Length } from "../core/base/bytes.ts";
import { counted } from "../core/base/counted.ts";
import { checkContentType, checkMetadataText } from "../core/base/key-rules.ts";
import {
  EXPIRES_AT_LAST_MS,
  IDEMPOTENCY_KEY_BYTES_MAX,
  METADATA_BYTES_MAX,
} from "../core/base/limits.ts";
import type { Stamp } from "../core/records/version.ts";
import type { Env } from "../env/env.ts";
import type { PutContent } from "../replication/replica/requests.ts";
import type { Expiry, ValueFields, WriteFields } from "./inputs.ts";
import type { ServiceParts } from "./parts.ts";
import { defer } from "./receipts.ts";
import { invalid, notReady, Refusal } from "./refusal.ts";
import type { ContextValue } from "./sealer.ts";
import type { KeyTarget } from "./targets.ts";
import { digest128, type ReceivedValue, valueTooLarge } from "./value-intake.ts";

export const DEFAULT_CONTENT_TYPE = "application/octet-stream";
const NOTHING = new Uint8Array(0);

export function contextOf(
  { sealer }: ServiceParts,
  { key }: KeyTarget,
  fields: WriteFields,
): ContextValue | null {
  const token = fields.context ?? null;
  return token === null ? null : sealer.readContext(key, token);
}

/** What a delete writes. */
export function tombstone(env: Env, fields: WriteFields): PutContent {
  const idempotencyKey = idempotencyDigest(env, fields);
  return {
    deleted: true,
    value: NOTHING,
    contentType: "",
    metadata: "",
    expiresAtMs: 0,
    idempotencyKey,
    bodyDigest: idempotencyKey === "" ? "" : digest128(env, NOTHING),
  };
}

/** The checked fields of a put, waiting for its value. */
export class PutDraft {
  readonly #parts: ServiceParts;
  readonly #target: KeyTarget;
  readonly #seen: Stamp;
  readonly #contentType: string;
  readonly metadata: string;
  readonly #expiry: Expiry | null;
  /** A digest; "" for none. */
  readonly idempotencyKey: string;

  constructor(
    parts: ServiceParts,
    target: KeyTarget,
    context: ContextValue | null,
    fields: ValueFields,
  ) {
    this.#parts = parts;
    this.#target = target;
    this.#seen = Math.max(target.session?.newestStamp ?? 0, context?.newestStamp ?? 0);
    this.idempotencyKey = idempotencyDigest(parts.env, fields);
    this.#contentType = checkedContentType(fields.contentType ?? "");
    this.metadata = checkedMetadata(fields.metadata ?? null);
    this.#expiry = fields.expiry ?? null;
  }

  /** Refuses an impossible expiry before the value is received. */
  checkExpiry(): void {
    if (this.#expiry !== null) this.#expiresAtMs();
  }

  /** The TTL starts now that the value is complete, so a slow upload does not shorten it. */
  complete({ value, bodyDigest }: ReceivedValue): PutContent {
    const { valueBytesMax } = this.#target.settings;
    if (isBytes(value) && value.length > valueBytesMax) {
      defer(this.#target, valueTooLarge(valueBytesMax));
    }
    return {
      deleted: false,
      value,
      contentType: this.#contentType,
      metadata: this.metadata,
      expiresAtMs: this.#expiresAtMs(),
      idempotencyKey: this.idempotencyKey,
      bodyDigest,
    };
  }

  #expiresAtMs(): number {
    return expiresAtMsOf(this.#parts, this.#target, this.#expiry, this.#seen);
  }
}

/** In ms since 1970; 0 for never. `seen` is the newest stamp that the client has seen. */
export function expiresAtMsOf(
  parts: ServiceParts,
  target: KeyTarget,
  expiry: Expiry | null,
  seen: Stamp,
): number {
  if (expiry !== null && "unixSeconds" in expiry) {
    return checkedExpiry(target, Math.floor(expiry.unixSeconds * 1000), parts.nowForExpiryMs(seen));
  }
  const seconds = expiry?.ttlSeconds ?? target.settings.defaultTtlSeconds;
  if (seconds === 0) return 0;
  if (seconds < 0)
    throw invalid(`Cannot take a ttl of ${counted(seconds, "second")}: want 0 or more`);
  // Counted from the wrong one of two times, the TTL would be over at once or last far too long.
  if (parts.isClockUnsure()) {
    throw notReady(
      "Cannot start a TTL: this node's clock has just jumped. Nothing was stored; retry, or use another node",
    );
  }
  // This put's stamp will move the expiry clock past all that the client has seen. Counted from the wall clock, a short
  // TTL could be over at once.
  const nowMs = parts.nowForStartMs(seen);
  // A TTL below a millisecond must not end before it begins: round up, and add at least 1 ms, because the smallest
  // ones vanish in the floating-point sum.
  const endMs = Math.max(Math.ceil(nowMs + seconds * 1000), Math.floor(nowMs) + 1);
  return checkedExpiry(target, endMs, nowMs);
}

function checkedExpiry(target: KeyTarget, expiresAtMs: number, nowMs: number): number {
  if (expiresAtMs > nowMs && expiresAtMs <= EXPIRES_AT_LAST_MS) return expiresAtMs;
  const fault =
    expiresAtMs > EXPIRES_AT_LAST_MS
      ? "The value would expire after the year 9999: omit ttl and expires for never"
      : "The value would expire before it is stored: want a time in the future";
  defer(target, invalid(fault));
  return 0;
}

function checkedContentType(type: string): string {
  if (type === "") return DEFAULT_CONTENT_TYPE;
  const fault = checkContentType(type);
  if (fault !== null) throw invalid(fault);
  return type;
}

function checkedMetadata(text: string | null): string {
  if (text === null) return "";
  const fault = checkMetadataText(text);
  if (fault === null) return text;
  throw utf8Length(text) > METADATA_BYTES_MAX ? metadataTooLong() : invalid(fault);
}

export function metadataTooLong(): Refusal {
  const message = `The metadata is longer than ${METADATA_BYTES_MAX} bytes of JSON`;
  return new Refusal("payload_too_large", message, { bytesMax: METADATA_BYTES_MAX });
}

/** "" for no key. Only a digest is stored: the key may be a secret, and records stay small. */
export function idempotencyDigest(env: Env, fields: WriteFields): string {
  const text = fields.idempotencyKey ?? null;
  if (text === null) return "";
  const bytes = utf8Encode(text);
  if (bytes.length > 0 && bytes.length <= IDEMPOTENCY_KEY_BYTES_MAX) return digest128(env, bytes);
  throw invalid(
    `Cannot take an idempotency key of ${counted(bytes.length, "byte")}: want 1 to ${IDEMPOTENCY_KEY_BYTES_MAX}`,
  );
}
