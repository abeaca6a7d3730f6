/** The layout as the hub last saw it. */
import type { PartitionId } from "../../core/base/ids.ts";
import { type ActiveLayout, hasOwnersOf } from "../../core/layout/active-layout.ts";
import { Coverage } from "./coverage.ts";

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
