/**
 * A namespace may keep all keys with the same beginning, their partition key, on the same replicas. The rule is part of
 * the namespace's id: storage has no layout to look it up in, and rows outlive their namespace.
 */
import { assert } from "./assert.ts";

/** A key's partition key is its beginning, up to and including the `depth`-th delimiter. */
export interface PartitionKeyRule {
  readonly delimiter: string;
  readonly depth: number;
}

/** The ASCII punctuation marks. Their order is part of the storage format. */
export const PARTITION_KEY_DELIMITERS = "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~";
export const PARTITION_KEY_DEPTH_MAX = 7;
/** From this id on, the low byte holds a rule: five bits of the delimiter's index, then three of depth (0: none). */
export const RULED_IDS_FROM = 2 ** 30;
const RULES = 256;

export function partitionKeyRuleOf(namespace: number): PartitionKeyRule | null {
  const depth = depthOf(namespace);
  if (depth === 0) return null;
  return { delimiter: PARTITION_KEY_DELIMITERS.charAt(delimiterIndexOf(namespace)), depth };
}

/** The id of a new namespace. Ids ascend, and stay below RULED_IDS_FROM until a namespace has a rule. */
export function namespaceIdFor(nextId: number, rule: PartitionKeyRule | null): number {
  if (rule === null && nextId < RULED_IDS_FROM) return nextId;
  const base = Math.ceil(Math.max(nextId, RULED_IDS_FROM) / RULES) * RULES;
  if (rule === null) return base;
  const index = PARTITION_KEY_DELIMITERS.indexOf(rule.delimiter);
  assert(rule.delimiter.length === 1 && index >= 0, "a delimiter is one punctuation mark");
  assert(rule.depth >= 1 && rule.depth <= PARTITION_KEY_DEPTH_MAX, "a depth fits three bits");
  return base + index * (PARTITION_KEY_DEPTH_MAX + 1) + rule.depth;
}

/** The length of the partition key that `bytes` begins with. 0 without a rule, or with too few delimiters. */
export function partitionKeyLength(namespace: number, bytes: Uint8Array): number {
  let left = depthOf(namespace);
  if (left === 0) return 0;
  const delimiter = PARTITION_KEY_DELIMITERS.charCodeAt(delimiterIndexOf(namespace));
  for (let at = 0; at < bytes.length; at++) {
    if (bytes[at] === delimiter && --left === 0) return at + 1;
  }
  return 0;
}

function depthOf(namespace: number): number {
  return namespace < RULED_IDS_FROM ? 0 : namespace & PARTITION_KEY_DEPTH_MAX;
}

function delimiterIndexOf(namespace: number): number {
  return (namespace & (RULES - 1)) >>> 3;
}
