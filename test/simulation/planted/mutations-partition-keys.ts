/** Bugs to plant in the placement of partition keys, and in the lists and watches that rely on it. */
import type { Mutation } from "./mutation.ts";

const KEY = "src/core/base/key.ts";
const NARROW = "  const partitionKey = partitionKeyOfRange(range);";
/** Completes a prefix that lacks only its last delimiter. */
const ALMOST_NARROW = `  const { namespace, start, end } = range;
  for (const delimiter of partitionKeyLength(namespace, start) === 0 && end !== null ? utf8Encode(":/!~") : []) {
    const whole = Uint8Array.of(...start, delimiter);
    if (partitionKeyLength(namespace, whole) > 0) return partitionOf(hashOf(hasher, namespace, whole), partitions);
  }
${NARROW}`;

const BUGS: readonly Mutation[] = [
  {
    name: "partition keys: placement ignores the rule, while lists trust it",
    profile: "smoke",
    file: KEY,
    find: "if (length === 0) return whole;",
    replace: "return whole;",
  },
  {
    name: "partition keys: the whole hash comes from the partition key",
    profile: "smoke",
    file: KEY,
    find: "if (length === 0) return whole;",
    replace:
      "return length === 0 ? whole : wholeHashOf(hasher, namespace, bytes.subarray(0, length));",
  },
  {
    name: "partition keys: the last delimiter of a key ends its partition key",
    profile: "smoke",
    file: "src/core/base/partition-key.ts",
    find: "--left === 0) return at + 1;",
    replace: "--left === 0) return bytes.lastIndexOf(delimiter) + 1;",
  },
  {
    name: "partition keys: a list of user:1 is taken for narrow",
    seed: 11,
    file: KEY,
    find: NARROW,
    replace: ALMOST_NARROW,
  },
  {
    name: "partition keys: a watch of user:1 is taken for narrow",
    profile: "watch",
    seed: 1976,
    file: KEY,
    find: NARROW,
    replace: ALMOST_NARROW,
  },
  {
    name: "partition keys: a range is narrow wherever it ends",
    seed: 11,
    file: KEY,
    find: " || end === null || compareBytes(end, bound) > 0 ?",
    replace: " ?",
  },
  {
    name: "partition keys: a narrow list needs a quorum of every shard",
    profile: "smoke",
    seed: 28,
    file: KEY,
    find: NARROW,
    replace: "  const partitionKey = null;",
  },
];

export const PARTITION_KEY_MUTATIONS: readonly Mutation[] = BUGS.map((bug) => ({
  ...bug,
  partitionKeys: true,
}));
