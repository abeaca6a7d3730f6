/** Turns what a call has reported, and what a key holds, into text that is the same in every way. */
import { type BatchResult, GyreConnectionError, GyreError } from "../../../src/client/client.ts";
import { LockTimeoutError } from "../../../src/client/coordination/lock.ts";
import { DAY_SECONDS, FIXED_EXPIRY } from "./calls.ts";

export interface Outcome {
  /** `failed` says that nothing was written, and `unknown` that something may have been. */
  readonly kind: "succeeded" | "failed" | "unknown" | "aborted" | "threw";
  readonly text: string;
  /** The error's code, or `timeout`, or `connection`. */
  readonly code?: string;
  /** Of the value that the call has read or written. */
  readonly etag?: unknown;
  readonly endedMs: number;
}

/** These depend on the key's name, the node or the time, so only their presence is compared. */
const OPAQUE = new Set(["etag", "context", "revision", "stamp", "acks", "requestId"]);
const EXPIRIES = new Set(["expires", "expiration"]);
const TEXT_CHARACTERS_MAX = 60;

export function ofResult(result: unknown, endedMs: number): Outcome {
  const { error, status, etag } = (result ?? {}) as Partial<BatchResult>;
  if (error === undefined) return { kind: "succeeded", text: show(result), etag, endedMs };
  const { code, reason, indeterminate = false } = error;
  const text = show({ status, code, reason, indeterminate });
  return { kind: indeterminate ? "unknown" : "failed", text, code: String(code), endedMs };
}

export function ofError(error: unknown, endedMs: number): Outcome {
  if (error instanceof GyreConnectionError) {
    const { maybeSent, cause } = error;
    const code = (cause as Error | undefined)?.name === "TimeoutError" ? "timeout" : "connection";
    return {
      kind: maybeSent ? "unknown" : "failed",
      text: show({ code, maybeSent }),
      code,
      endedMs,
    };
  }
  if (error instanceof LockTimeoutError) return { kind: "failed", text: error.name, endedMs };
  if (!(error instanceof GyreError)) return { kind: "threw", text: String(error), endedMs };
  const { status, code, reason, value, indeterminate, contended, wrongAddress } = error;
  const text = show({ status, code, reason, value, indeterminate, contended, wrongAddress });
  return { kind: indeterminate ? "unknown" : "failed", text, code, endedMs };
}

interface StoredValue {
  readonly value?: string;
  readonly contentType?: string;
  readonly metadata?: unknown;
  readonly expires?: number | null;
}

function siblingsOf(stored: BatchResult): readonly StoredValue[] {
  if (stored.status === 404) return [];
  return (stored as { readonly siblings?: readonly StoredValue[] }).siblings ?? [stored];
}

export function valuesOf(stored: BatchResult): readonly string[] {
  return siblingsOf(stored).map(({ value = "" }) => atob(value));
}

export function stateOf(stored: BatchResult): string {
  const values = siblingsOf(stored).map(({ value = "", contentType, metadata, expires }) =>
    show({ value: atob(value), contentType, metadata, expires }),
  );
  return `[${values.sort()}]`;
}

function show(value: unknown): string {
  return (JSON.stringify(value, replace) ?? "undefined").replaceAll(/<[a-z ]+>/g, "");
}

function replace(name: string, value: unknown): unknown {
  if (value === null || value === undefined) return value;
  if (OPAQUE.has(name)) return typeof value;
  // A ttl counts from the moment of the write.
  if (EXPIRIES.has(name) && Number(value) < FIXED_EXPIRY - DAY_SECONDS)
    return `day ${Math.round(Number(value) / DAY_SECONDS)}`;
  if (value instanceof Uint8Array)
    return shorten(String.fromCharCode(...value.subarray(0, TEXT_CHARACTERS_MAX)), value.length);
  return typeof value === "string" ? shorten(value, value.length) : value;
}

/** Long values are padding after their first few characters. */
function shorten(text: string, length: number): string {
  return length > TEXT_CHARACTERS_MAX ? `${text.slice(0, TEXT_CHARACTERS_MAX)} (${length})` : text;
}
