/** The layout as the hub last saw it. */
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

  coverageOf(policy: string): Coverage {
    const coverage = this.#coverages.get(policy) ?? new Coverage(this.layout, policy, this.step);
    this.#coverages.set(policy, coverage);
    return coverage;
  }
}
