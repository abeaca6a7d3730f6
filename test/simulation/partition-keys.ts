/** The names of keys in worlds with partition keys, and the ranges that their clients ask for. */
import type { KeyState } from "./key-state.ts";
import type { SimOptions } from "./options.ts";
import type { SeededRandom } from "./seeded-random.ts";

/** Takes the place of `default`, which can have no rule. */
export const RULED_SPACE = "ruled";

/** The keys with start <= name < end, and the query that asks for them. */
export interface NameRange {
  readonly query: string;
  readonly start: string;
  readonly end: string | null;
}

export const ALL_NAMES: NameRange = { query: "", start: "", end: null };

export function keyNameOf({ partitionKeys }: SimOptions, word: string, index: number): string {
  return `${partitionKeys?.stems[index] ?? ""}${word}-${index}`;
}

/** Null without a rule, or with too few delimiters. Duplicated on purpose: it checks the store's own function. */
export function partitionKeyOf(
  { partitionKeys }: SimOptions,
  { space, name }: Pick<KeyState, "space" | "name">,
): string | null {
  if (partitionKeys === undefined || space === "default") return null;
  const { delimiter, depth } = partitionKeys.rule;
  const parts = name.split(delimiter);
  return parts.length > depth ? `${parts.slice(0, depth).join(delimiter)}${delimiter}` : null;
}

/** True if all keys of the range share a partition key. */
export function isNarrow(options: SimOptions, space: string, { start, end }: NameRange): boolean {
  const partitionKey = partitionKeyOf(options, { space, name: start });
  return partitionKey !== null && end !== null && end <= successorOf(partitionKey);
}

export function rangeOfPrefix(prefix: string): NameRange {
  if (prefix === "") return ALL_NAMES;
  return { query: `prefix=${encodeURIComponent(prefix)}`, start: prefix, end: successorOf(prefix) };
}

/** Prefixes of the key's name: narrow ones, and some that lack the last delimiter. Null without a partition key. */
export function prefixesOf(options: SimOptions, key: KeyState): readonly string[] | null {
  const whole = partitionKeyOf(options, key);
  if (whole === null) return null;
  const almost = whole.slice(0, -1);
  return ["", almost, almost, whole, whole, key.name.slice(0, -1)];
}

/** A prefix, or a range that begins inside the key's partition key and ends inside or beyond it. */
export function drawRange(random: SeededRandom, options: SimOptions, key: KeyState): NameRange {
  const prefixes = prefixesOf(options, key);
  if (prefixes === null) return ALL_NAMES;
  if (random.chance(0.7)) return rangeOfPrefix(random.pick(prefixes));
  const whole = partitionKeyOf(options, key) as string;
  const start = random.pick([whole, key.name]);
  const end = random.pick([successorOf(key.name), successorOf(whole), "v", null]);
  const bounds = new URLSearchParams(end === null ? { start } : { start, end });
  return { query: bounds.toString(), start, end };
}

function successorOf(prefix: string): string {
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}
