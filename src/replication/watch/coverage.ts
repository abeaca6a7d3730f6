/** Which sources must be heard for a mark: a majority of the read owners of every watched shard (rule 12). */
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { type ActiveLayout, hasOwnersOf } from "../../core/layout/active-layout.ts";
import { majorityOf } from "../../core/layout/consistency.ts";

export const NEVER = Number.NEGATIVE_INFINITY;

/** All that a source had stored before `atMs` (monotonic) is queued. */
export interface Heard {
  readonly atMs: number;
  /** The `step` of the hub's Owners under which it was asked. */
  readonly step: number;
}

/** The owners of one or all shards of a placement policy, during one step of the ring. */
export class Coverage {
  readonly #step: number;
  readonly #ownerSets: readonly (readonly NodeId[])[];
  /** With the next owners of moving shards, so that watchers follow them before reads switch. */
  readonly sources: readonly NodeId[];
  /** Watchers that follow the hub have all heard the same, and a large cluster has thousands of owner sets. */
  #last: { readonly times: readonly number[]; readonly untilMs: number } | null = null;

  /** `only` is null for all partitions. */
  constructor(layout: ActiveLayout, policy: string, only: PartitionId | null, step: number) {
    this.#step = step;
    const partitions =
      only === null
        ? Array.from({ length: layout.partitions }, (_, at) => at as PartitionId)
        : [only];
    const distinct = [...new Set(partitions.map((partition) => layout.owners(policy, partition)))];
    this.#ownerSets = [
      ...new Map(distinct.map(({ reads }) => [reads.toSorted().join(), reads])).values(),
    ];
    this.sources = [...new Set(distinct.flatMap(({ all }) => all))];
  }

  /** The time up to which every shard is covered; NEVER if one is not. */
  heardUntilMs(heardOf: (source: NodeId) => Heard | null | undefined): number {
    const timeOf = (source: NodeId): number => {
      const heard = heardOf(source);
      return heard?.step === this.#step ? heard.atMs : NEVER;
    };
    const times = this.sources.map(timeOf);
    if (this.#last?.times.every((atMs, at) => atMs === times[at])) return this.#last.untilMs;
    let untilMs = Number.POSITIVE_INFINITY;
    for (const owners of this.#ownerSets) {
      const newestFirst = owners.map(timeOf).sort((a, b) => (a > b ? -1 : 1));
      untilMs = Math.min(untilMs, newestFirst[majorityOf(owners.length) - 1] ?? NEVER);
    }
    this.#last = { times, untilMs };
    return untilMs;
  }

  /** Whether these nodes are a majority of some shard's owners. */
  hasMajorityIn(nodes: ReadonlySet<NodeId>): boolean {
    return this.#ownerSets.some(
      (owners) => owners.filter((owner) => nodes.has(owner)).length >= majorityOf(owners.length),
    );
  }
}

/** The layout as the hub last saw it. */
export class Owners {
  readonly layout: ActiveLayout;
  /** Rises whenever the owners of a shard may have changed. What was heard before then no longer counts. */
  readonly step: number;
  readonly #coverages = new Map<string, Coverage>();

  constructor(layout: ActiveLayout, before: Owners | null) {
    this.layout = layout;
    this.step = before === null ? 0 : before.step + (hasOwnersOf(layout, before.layout) ? 0 : 1);
  }

  /** `partition` is null for all. */
  coverageOf(policy: string, partition: PartitionId | null): Coverage {
    const name = `${partition} ${policy}`;
    const coverage =
      this.#coverages.get(name) ?? new Coverage(this.layout, policy, partition, this.step);
    this.#coverages.set(name, coverage);
    return coverage;
  }
}
