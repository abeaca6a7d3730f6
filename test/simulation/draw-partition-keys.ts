/** Gives a world namespaces with partition keys, and lists with tiny quotas. Each draws from its own random stream. */
import type { PartitionKeyRule } from "../../src/core/base/partition-key.ts";
import type { SimOptions } from "./options.ts";
import { type SeededRandom, streamOf } from "./seeded-random.ts";

const SHARE = 2 / 3;
const QUOTA_SHARE = 0.4;
/** The first and the last of the possible delimiters, and the two usual ones. */
const DELIMITERS = [":", ":", ":", "/", "!", "~"];
/** One key for each of the first stems. */
const PLAIN_KEYS_MIN = 4;
const LIST_AT = 4;
const LIST_WEIGHT = 14;

/** `forced` overrides only the choice of whether the world has partition keys. */
export function withPartitionKeys(drawn: SimOptions, forced: boolean | undefined): SimOptions {
  const random = streamOf(drawn.seed, "options of partition keys");
  const isDrawn = random.chance(SHARE);
  if (!(forced ?? isDrawn)) return drawn;
  const rule = { delimiter: random.pick(DELIMITERS), depth: random.pick([1, 2, 2, 2, 3, 7]) };
  const partitionKeys = { rule, stems: drawStems(random, rule) };
  const { kinds, workload, watch } = drawn;
  if (kinds !== undefined) {
    const more = (keys: number): number => (keys === 0 ? 0 : keys + random.pick([0, 1, 1]));
    const keys = { atomicKeys: more(kinds.atomicKeys), counterKeys: more(kinds.counterKeys) };
    return { ...drawn, partitionKeys, kinds: { ...kinds, ...keys } };
  }
  const keys = Math.max(PLAIN_KEYS_MIN, workload.keys);
  const mix = watch === undefined ? workload.mix.with(LIST_AT, LIST_WEIGHT) : workload.mix;
  return { ...drawn, partitionKeys, workload: { ...workload, keys, mix } };
}

/** With ":" and depth 2 the first four are, in any order: `user:1:`, `user:1:a:`, `user:12:` and `user:1-`. */
function drawStems(random: SeededRandom, { delimiter, depth }: PartitionKeyRule): string[] {
  const head = `user${delimiter.repeat(depth - 1)}`;
  const shared = `${head}1${delimiter}`;
  const left = [shared, `${shared}a${delimiter}`, `${head}12${delimiter}`, `${head}1-`];
  const stems: string[] = [];
  while (left.length > 0) stems.push(...left.splice(random.below(left.length), 1));
  // Worlds with two keys need them to share a partition key often.
  if (random.chance(0.3)) stems.fill(shared, 0, 2);
  return [...stems, shared, random.pick([shared, `${head}2${delimiter}`])];
}

export function withListQuota(drawn: SimOptions): SimOptions {
  const random = streamOf(drawn.seed, "quotas of lists");
  return random.chance(QUOTA_SHARE) ? { ...drawn, listQuotaRows: random.pick([1, 1, 2]) } : drawn;
}
