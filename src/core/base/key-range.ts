import type { NamespaceId } from "./ids.ts";

/** The keys of a namespace with start <= key < end. */
export interface KeyRange {
  readonly namespace: NamespaceId;
  readonly start: Uint8Array;
  /** Exclusive; null for the end of the namespace. */
  readonly end: Uint8Array | null;
}

/** The exclusive upper bound of all keys with the prefix; null if it is empty. UTF-8 has no 0xff, so +1 is safe. */
export function successorOfPrefix(prefix: Uint8Array): Uint8Array | null {
  const last = prefix.at(-1);
  if (last === undefined) return null;
  const successor = prefix.slice();
  successor[successor.length - 1] = last + 1;
  return successor;
}
