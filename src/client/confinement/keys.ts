/**
 * Translates between the keys that a client's caller uses and the whole keys of the nodes, which begin with the
 * client's prefix. Only code that builds a request or reads a response does so. All above it uses the caller's keys.
 */
import { checkString } from "../contract/checks.ts";

/** @throws TypeError for a key that is not a string, which the prefix would turn into one. */
export function wholeKey(prefix: string, key: string): string {
  if (prefix === "") return key;
  checkString("a key", key);
  return prefix + key;
}

export function withWholeKeys<Operation extends { readonly key: string }>(
  prefix: string,
  operations: readonly Operation[],
): readonly Operation[] {
  if (prefix === "") return operations;
  return operations.map((each) => ({ ...each, key: wholeKey(prefix, each.key) }));
}

/** The caller's key for one in a response. @throws Error for a key of others, as from a cache that ignores queries. */
export function ownKey(prefix: string, whole: string): string {
  if (prefix === "") return whole;
  if (whole.startsWith(prefix)) return whole.slice(prefix.length);
  throw new Error("The response has a key outside the client's prefix: check proxies and caches");
}
