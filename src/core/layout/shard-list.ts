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

/** The shards that are in any of `lists`, and in none of `except`. */
export function unionOfShards(
  lists: readonly ShardList[],
  except: readonly ShardList[] = [],
): ShardList {
  const partitions: [string, string][] = [];
  let count = 0;
  for (const policy of new Set(lists.flatMap((list) => Object.keys(list.partitions)))) {
    const excluded = partitionsOf(except, policy);
    const numbers = [...partitionsOf(lists, policy)].filter((number) => !excluded.has(number));
    if (numbers.length > 0) partitions.push([policy, rangesText(numbers.sort((a, b) => a - b))]);
    count += numbers.length;
  }
  return { count, partitions: Object.fromEntries(partitions) };
}

function partitionsOf(lists: readonly ShardList[], policy: string): ReadonlySet<number> {
  const numbers = new Set<number>();
  for (const { partitions } of lists) {
    const text = Object.hasOwn(partitions, policy) ? partitions[policy] : undefined;
    for (const [, first, last = first] of text?.matchAll(/(\d+)(?:-(\d+))?/g) ?? []) {
      for (let number = Number(first); number <= Number(last); number++) numbers.add(number);
    }
  }
  return numbers;
}
