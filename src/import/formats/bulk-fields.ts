/** Parses the fields of an import item, and describes invalid values for error messages. */
import { base64Decode } from "../../core/base/bytes.ts";
import { numberOf } from "../../core/encoding/json-numbers.ts";
import { zonedTimeMs } from "../../program/text/expiry.ts";

/** The last second of the year 9999, the server's limit. A time given in milliseconds by mistake exceeds it. */
const SECONDS_MAX = 253_402_300_799;
const SHOWN_CHARS_MAX = 40;

export const MAP_HINT =
  "If each member of the object is a key with its value, add --format json-map. Convert any other JSON to items first";

/** Describes a value for a message of the form "want X, not Y". */
export function kindOf(value: unknown): string {
  if (value === undefined) return "nothing";
  if (value === null) return "null";
  if (numberOf(value) !== null) return String(value);
  if (Array.isArray(value)) return "an array";
  if (typeof value === "object") return "an object";
  const text = JSON.stringify(value);
  const shown = text.length > SHOWN_CHARS_MAX ? `${text.slice(0, SHOWN_CHARS_MAX)}...` : text;
  return typeof value === "string" ? `the string ${shown}` : shown;
}

/** Returns null if absent. Accepts a quoted number, as spreadsheets and databases export it. @throws TypeError */
export function secondsOf(name: string, value: unknown): number | null {
  if (value === undefined || value === null) return null;
  const isNumber = typeof value === "string" && /^\d+(?:\.\d+)?$/.test(value);
  const seconds = isNumber ? Number(value) : numberOf(value);
  if (seconds === null || !Number.isFinite(seconds) || seconds <= 0)
    throw new TypeError(`want ${name} to be a number of seconds above 0, not ${kindOf(value)}`);
  if (seconds > SECONDS_MAX) {
    const isMs = seconds / 1000 <= SECONDS_MAX;
    throw new TypeError(
      `want ${name} in seconds, and not after the year 9999: ${seconds}${isMs ? " looks like milliseconds" : ""}`,
    );
  }
  return seconds;
}

/** Like `secondsOf`, but also accepts a time with its zone. @throws TypeError */
export function unixSecondsOf(name: string, value: unknown): number | null {
  const ms = typeof value === "string" ? zonedTimeMs(value) : null;
  return secondsOf(name, ms === null ? value : ms / 1000);
}

/**
 * Accepts both alphabets of RFC 4648, optional padding and line breaks, as wrangler does. `isUsual` means that the text
 * is already in the form that the server accepts. @throws TypeError
 */
export function decodeBase64(
  name: string,
  text: string,
): { readonly bytes: Uint8Array; readonly isUsual: boolean } {
  try {
    return { bytes: base64Decode(text), isUsual: true };
  } catch {
    // Normalize with single-character patterns: one with groups overflows the stack from 12 MiB on.
    const digits = text
      .replaceAll(/[\r\n]/g, "")
      .replaceAll("-", "+")
      .replaceAll("_", "/")
      .replace(/={1,2}$/, "");
    try {
      const padding = "=".repeat((4 - (digits.length % 4)) % 4);
      return { bytes: base64Decode(digits + padding), isUsual: false };
    } catch (error) {
      const reason = (error as Error).message.replace("Cannot decode base64: ", "");
      throw new TypeError(`want ${name} to be base64: ${reason}`, { cause: error });
    }
  }
}

/** Call before JSON.stringify: deep nesting overflows its stack, and Bun takes seconds to find that out. */
export function isDeeper(value: unknown, depthMax: number): boolean {
  if (typeof value !== "object" || value === null) return false;
  return depthMax === 0 || Object.values(value).some((part) => isDeeper(part, depthMax - 1));
}
