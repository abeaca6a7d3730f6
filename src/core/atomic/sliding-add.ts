/**
 * An add to a sliding window: the step of a rate limiter that the key's writer can take for it
 * (docs/internals/locks.md#limiters).
 */
import { byteString, utf8Encode } from "../base/bytes.ts";
import { ATOMIC_VALUE_BYTES_MAX } from "../base/limits.ts";
import type { SlidingAdd } from "./operations.ts";
import { WindowLog } from "./window-log.ts";

export const LOG_CONTENT_TYPE = "application/json";

/** `value` is the window's sum, and `expiresAtMs` is `resetMs` of a Decision. */
export type Slid =
  | { readonly status: "not-a-number" }
  | { readonly status: "out-of-range"; readonly value: number; readonly expiresAtMs: number }
  | {
      readonly status: "added";
      readonly value: number;
      readonly expiresAtMs: number;
      /** What the key is to hold. */
      readonly log: Uint8Array | "same" | "empty";
    };

const NOT_A_LOG = { status: "not-a-number" } as const;

/** Names the window that uses a key, as the client's limiters do. */
export function windowMetadata(windowMs: number): string {
  return `{"window":"sliding-${windowMs}"}`;
}

/**
 * The results are those of a plain add, so that both have the same receipts.
 *
 * @param stored the key's value, or null if it has none.
 * @param nowMs the writer's time, for an add that has none of its own.
 */
export function slide(
  stored: { readonly bytes: Uint8Array; readonly metadata: string } | null,
  { by, max, windowMs, atMs }: SlidingAdd,
  nowMs: number,
): Slid {
  if (stored !== null && stored.metadata !== windowMetadata(windowMs)) return NOT_A_LOG;
  const numbers = stored === null ? [] : numbersIn(stored.bytes);
  if (numbers === null) return NOT_A_LOG;
  const log = new WindowLog(numbers, windowMs, atMs ?? nowMs);
  if (by < 0) log.refund(-by);
  const { allowed, resetMs } =
    by > 0 ? log.decide(by, max ?? Number.MAX_SAFE_INTEGER) : log.peek(0, log.used);
  // Only a log that was put by hand can fail this, or outgrow a value.
  if (!Number.isSafeInteger(log.used) || !Number.isSafeInteger(resetMs)) return NOT_A_LOG;
  const sum = { value: log.used, expiresAtMs: resetMs };
  if (!allowed) return { status: "out-of-range", ...sum };
  if (!log.isChanged) return { status: "added", ...sum, log: "same" };
  if (log.isEmpty) return { status: "added", ...sum, log: "empty" };
  const bytes = utf8Encode(JSON.stringify(log));
  if (bytes.length > ATOMIC_VALUE_BYTES_MAX) return NOT_A_LOG;
  return { status: "added", ...sum, log: bytes };
}

/** Null unless the bytes are a JSON array of pairs of whole numbers, none of them negative. */
function numbersIn(bytes: Uint8Array): readonly number[] | null {
  let parsed: unknown;
  try {
    parsed = JSON.parse(byteString(bytes));
  } catch {
    return null;
  }
  if (!Array.isArray(parsed) || parsed.length % 2 !== 0) return null;
  return parsed.every((each) => Number.isSafeInteger(each) && each >= 0) ? parsed : null;
}
