/** Samples the operations of this node, to find its busiest keys, partition keys, namespaces and tokens. */
import { busiest, type HotSpots } from "../../cluster/usage/usage-messages.ts";
import { keyAfter, utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { partitionKeyOfRange } from "../../core/base/key.ts";
import type { KeyRange } from "../../core/base/key-range.ts";
import { HOT_REPORTED_MAX, HOT_TRACKED_MAX } from "../../core/base/limits.ts";
import { RULED_IDS_FROM } from "../../core/base/partition-key.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import { Frequent } from "./frequent.ts";

/** About as many are taken in each period, however busy the node is. A key with 5 % of the traffic gets 50. */
const SAMPLES_PER_PERIOD = 1024;
/** One sample may be a key's only request, however many operations it stands for. */
const KEY_SAMPLES_MIN = 2;

type Bounds = Pick<KeyRange, "start" | "end">;

interface SamplePeriod extends Readonly<Record<keyof HotSpots, Frequent>> {
  /** A sample stands for this many operations. */
  readonly stride: number;
}

export class HotSpotSampler {
  #previous = newPeriod(1);
  #current = newPeriod(1);
  #samples = 0;
  #untilSample = 1;
  #random = 1;

  /** `listed`: the range of a list, which counts for a partition key that it stays within. */
  note(
    { id, name: namespace }: Pick<NamespaceEntry, "id" | "name">,
    key: string | null,
    tokenId: string | null,
    listed: Bounds | null = null,
  ): void {
    if (--this.#untilSample > 0) return;
    const period = this.#current;
    // A fixed distance could always hit the same step of a client's loop. The generator is Park and Miller's.
    this.#random = (this.#random * 48_271) % 0x7fff_ffff;
    this.#untilSample = 1 + (this.#random % (2 * period.stride - 1));
    this.#samples++;
    period.namespaces.add(namespace);
    period.tokens.add(tokenId ?? "");
    if (key !== null) period.keys.add(`${namespace}/${key}`);
    if (id < RULED_IDS_FROM) return;
    const bounds = key === null ? listed : boundsOf(key);
    const shared =
      bounds && partitionKeyOfRange({ namespace: id, start: bounds.start, end: bounds.end });
    if (shared !== null) period.partitionKeys.add(`${namespace}/${utf8Decode(shared)}`);
  }

  /** Begins a period, and forgets the one before the last. */
  rotate(): void {
    const operations = this.#samples * this.#current.stride;
    this.#previous = this.#current;
    this.#current = newPeriod(Math.max(1, Math.floor(operations / SAMPLES_PER_PERIOD)));
    this.#samples = 0;
    this.#untilSample = Math.min(this.#untilSample, this.#current.stride);
  }

  /** `seconds`: since the previous period began. */
  report(seconds: number): HotSpots {
    const periods = [this.#previous, this.#current];
    const top = (kind: keyof HotSpots, samplesMin: number) => {
      const samplesOf = (name: string): number =>
        periods.reduce((sum, period) => sum + (period[kind].counts.get(name) ?? 0), 0);
      const spots = periods.flatMap((period) =>
        Array.from(period[kind].counts, ([name, count]) => ({
          name,
          perSecond: (count * period.stride) / seconds,
        })),
      );
      return busiest(
        spots.filter(({ name }) => samplesOf(name) >= samplesMin),
        HOT_REPORTED_MAX,
      );
    };
    return {
      keys: top("keys", KEY_SAMPLES_MIN),
      partitionKeys: top("partitionKeys", KEY_SAMPLES_MIN),
      namespaces: top("namespaces", 1),
      tokens: top("tokens", 1),
    };
  }
}

function boundsOf(key: string): Bounds {
  const start = utf8Encode(key);
  return { start, end: keyAfter(start) };
}

function newPeriod(stride: number): SamplePeriod {
  const sketch = () => new Frequent(HOT_TRACKED_MAX);
  return {
    stride,
    keys: sketch(),
    partitionKeys: sketch(),
    namespaces: sketch(),
    tokens: sketch(),
  };
}
