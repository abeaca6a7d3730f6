/** A three-way merge of JSON values, for hosts that read a value, change it, and write all of it back. */
import { isObject } from "../../client/contract/checks.ts";

export type Fields = Readonly<Record<string, unknown>>;

/** Two objects that differ in one of these describe different things, such as two users, and are never mixed. */
const IDENTIFIERS = ["id", "_id"];

/**
 * Applies to `stored` what a writer has changed from `base` to `mine`. Undefined stands for a missing field. Where both
 * have changed the same thing, a removal holds, because it may be a logout. Otherwise `mine`, the later write, wins.
 */
export function merge(base: unknown, mine: unknown, stored: unknown): unknown {
  if (isSame(mine, base) || isSame(mine, stored)) return stored;
  if (isSame(stored, base)) return mine;
  if (isCleared(stored) && !isCleared(base)) return stored;
  if (Array.isArray(mine) && Array.isArray(stored))
    return mergeLists(Array.isArray(base) ? base : [], mine, stored);
  if (!isFields(mine)) return mine;
  // A change inside an object does not bring it back after it has been replaced.
  if (!isFields(stored)) return isFields(base) && isSameThing(mine, base) ? stored : mine;
  const before = isFields(base) ? base : {};
  if (isSameThing(mine, stored)) return mergeFields(before, mine, stored);
  return isSameThing(mine, before) ? stored : mine;
}

function isSameThing(one: Fields, other: Fields): boolean {
  return IDENTIFIERS.every((name) => isSame(one[name], other[name]));
}

/** Merges each field on its own. */
export function mergeFields(base: Fields, mine: Fields, stored: Fields): Fields {
  const names = new Set([...Object.keys(stored), ...Object.keys(mine)]);
  const merged = [...names].map((name) => [
    name,
    merge(fieldOf(base, name), fieldOf(mine, name), fieldOf(stored, name)),
  ]);
  return Object.fromEntries(merged.filter(([, value]) => value !== undefined));
}

/** Only appends and removals can be repeated on another list. Any other change replaces the list. */
function mergeLists(
  base: readonly unknown[],
  mine: readonly unknown[],
  stored: readonly unknown[],
): readonly unknown[] {
  const sides = [
    [mine, stored],
    [stored, mine],
  ] as const;
  for (const [one, other] of sides) {
    // An item that both have added counts once, so that a repeated write adds nothing.
    if (isSame(one.slice(0, base.length), base))
      return [...other, ...without(one.slice(base.length), without(other, base))];
    if (one.length < base.length && without(one, base).length === 0)
      return without(other, without(base, one));
  }
  return mine;
}

/** Each of `removed` takes away one equal item. */
function without(items: readonly unknown[], removed: readonly unknown[]): unknown[] {
  const pending = Map.groupBy(removed, (item) => JSON.stringify(item));
  return items.filter((item) => pending.get(JSON.stringify(item))?.pop() === undefined);
}

/** The order of an object's fields does not count. */
export function isSame(one: unknown, other: unknown): boolean {
  if (!(isObject(one) && isObject(other))) return one === other;
  const fields = Object.entries(one);
  return (
    Array.isArray(one) === Array.isArray(other) &&
    fields.length === Object.keys(other).length &&
    fields.every(([name, value]) => isSame(value, fieldOf(other, name)))
  );
}

export function isFields(value: unknown): value is Fields {
  return isObject(value) && !Array.isArray(value);
}

/** A visitor may choose the name, as in a cart, and `constructor` must not find the prototype's. */
function fieldOf(fields: object, name: string): unknown {
  return Object.hasOwn(fields, name) ? Reflect.get(fields, name) : undefined;
}

/** Programs log out with any of these. Zero is left out, because it is as often a count. */
function isCleared(value: unknown): boolean {
  return value === undefined || value === null || value === false || value === "";
}
