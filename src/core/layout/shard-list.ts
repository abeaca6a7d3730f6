/** A set of shards as operators see it: in manifests, responses and messages. */
export interface ShardList {
  readonly count: number;
  /** By placement policy: ascending partitions and ranges of them, such as `0-3,7`. */
  readonly partitions: Readonly<Record<string, string>>;
}

/** Keeps a message readable: a policy can have thousands of partitions. */
const RANGES_SHOWN = 32;

/** Such as `default/0-3,7 n1/12`. Long lists end in `...`. */
export function shardListText({ partitions }: Pick<ShardList, "partitions">): string {
  return Object.entries(partitions)
    .map(([policy, text]) => {
      const ranges = text.split(",");
      if (ranges.length > RANGES_SHOWN) ranges.splice(RANGES_SHOWN, ranges.length, "...");
      return `${policy}/${ranges.join()}`;
    })
    .join(" ");
}

/** REQUIRES: the numbers are ascending. */
export function rangesText(numbers: readonly number[]): string {
  const ranges: string[] = [];
  let first = 0;
  for (const [at, number] of numbers.entries()) {
    if (numbers[at + 1] === number + 1) continue;
    ranges.push(at === first ? `${number}` : `${numbers[first]}-${number}`);
    first = at + 1;
  }
  return ranges.join();
}
