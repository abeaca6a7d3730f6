/** Parses the fields of a batch operation. A field is either absent or valid: no other value counts as absent. */
import { numberOf, WrittenNumber } from "../../core/base/json-numbers.ts";
import { METADATA_BYTES_MAX } from "../../core/base/limits.ts";
import { invalid, type Refusal } from "../../service/refusal.ts";
import { metadataTooLong } from "../../service/writes.ts";
import { parseInteger } from "../request/options.ts";
import { Unfit } from "./batch-codec.ts";
import type { BatchItem } from "./batch-cutter.ts";

/** Null when absent. @throws Refusal */
export function textField(item: BatchItem, name: string): string | null {
  const value = givenField(item, name);
  if (value === undefined) return null;
  if (typeof value !== "string") throw invalid(`Cannot read "${name}": want a string`);
  return value;
}

/** Undefined when absent. @throws Refusal */
export function secondsField(item: BatchItem, name: string): string | undefined {
  const value = givenField(item, name);
  if (value === undefined) return undefined;
  const seconds = numberOf(value);
  if (seconds === null) throw invalid(`Cannot read "${name}": want a number of seconds`);
  return String(seconds);
}

/** Null when absent. A number is judged as it was written, so none is rounded to a whole one. @throws Refusal */
export function integerField(item: BatchItem, name: string): number | null {
  const value = givenField(item, name);
  if (value === undefined) return null;
  if (numberOf(value) === null) throw invalid(`Cannot read "${name}": want a whole number`);
  return parseInteger(`"${name}"`, String(value));
}

/**
 * Null is refused, because it is often an accident: JSON writes NaN as null, MessagePack writes undefined as nil, and
 * many programs use null for a missing ETag. Treating it as absent would silently drop a condition or a TTL.
 */
function givenField(item: BatchItem, name: string): unknown {
  const value = item[name];
  if (value !== null) return value;
  throw invalid(`Cannot read "${name}": it is null; omit the field instead`);
}

/** The metadata as JSON text, from `metadata` (any JSON; null means none) or `metadataText`. @throws Refusal */
export function metadataOf(item: BatchItem): string | null {
  const given = textField(item, "metadataText");
  const value = item["metadata"] ?? null;
  if (value === null) return given;
  if (given !== null) throw invalid("metadata and metadataText are both given: want one of them");
  assertJson(value, METADATA_DEPTH_MAX);
  return JSON.stringify(value);
}

/** Each container takes two bytes. */
const METADATA_DEPTH_MAX = METADATA_BYTES_MAX / 2;

/** MessagePack has types that JSON lacks. @throws Refusal */
function assertJson(value: unknown, depthMax: number): void {
  if (typeof value === "number" && !Number.isFinite(value)) throw notJson(String(value));
  if (typeof value !== "object" || value === null || value instanceof WrittenNumber) return;
  if (value instanceof Uint8Array) throw notJson("bytes");
  if (value instanceof Unfit) throw notJson(value.what);
  if (depthMax === 0) throw metadataTooLong();
  for (const part of Object.values(value)) assertJson(part, depthMax - 1);
}

function notJson(what: string): Refusal {
  return invalid(`Cannot read "metadata": it holds ${what}, which JSON cannot represent`);
}
