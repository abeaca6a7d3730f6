/** The keys and values that the rows use, and helpers for making many calls. */
import { strict as assert } from "node:assert";

export const VALUE = "v".repeat(100);
/** Every store begins with this many keys, named by `keyOf`. */
export const KEYS = 1_000;
/** The rows of calls on one key. */
export const SMALL = { callers: 16, warmUps: 1_500 } as const;

export const keyOf = (serial: number): string => `key-${serial % KEYS}`;
/** Differs from the last value of its key, because a store may skip a write that changes nothing. */
export const textOf = (serial: number): string => `${serial}`.padEnd(VALUE.length);
export const padded = (index: number): string => String(index).padStart(7, "0");
export const short = (count: number): string => (count >= 1000 ? `${count / 1000}k` : `${count}`);

/** In key order. */
export function namesOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => prefix + padded(index));
}

export async function repeat(
  count: number,
  callers: number,
  act: (index: number, caller: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const run = async (caller: number): Promise<void> => {
    while (next < count) await act(next++, caller);
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => run(caller)));
}

export function inSlices<Item>(
  items: readonly Item[],
  size: number,
  act: (slice: readonly Item[]) => Promise<unknown>,
): Promise<void> {
  const slices = Math.ceil(items.length / size);
  return repeat(slices, 3, (index) => act(items.slice(index * size, (index + 1) * size)));
}

type Items = AsyncIterable<unknown> | Iterable<unknown>;

export async function expectLength(items: Items | Promise<Items>, length: number): Promise<void> {
  assert.equal((await Array.fromAsync(await items)).length, length);
}

/** Makes each thing once for its store, at the first row that needs it. */
export function once<Store extends object, Args extends (string | number)[], Result>(
  make: (store: Store, ...args: Args) => Result,
): (store: Store, ...args: Args) => Result {
  const made = new Map<Store, Map<string, Result>>();
  return (store, ...args) =>
    made.getOrInsert(store, new Map()).getOrInsertComputed(args.join(), () => make(store, ...args));
}
