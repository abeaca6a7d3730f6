/** Gets a layout version decided when its proposer has abandoned it, or when this node abstains from it. */

import type { LayoutDocument } from "../../core/layout/layout.ts";
import { DECISION_TIMEOUT_MS, ORPHAN_MS } from "../members/cluster-limits.ts";
import type { Uses } from "./consensus-parts.ts";
import type { AdoptedLayout } from "./layout-store.ts";

type FinisherParts = Uses<"env" | "layouts" | "acceptor" | "proposer" | "decisions">;

export class VersionFinisher {
  readonly #parts: FinisherParts;
  /** How long to wait before finishing an abandoned version. Random, so that nodes do not all try at once. */
  readonly #patienceMs: number;

  constructor(parts: FinisherParts) {
    this.#parts = parts;
    this.#patienceMs = ORPHAN_MS + parts.env.random.below(ORPHAN_MS);
  }

  /**
   * Finishes a version that is blocked by a freeze, an undecided accepted value or an abstention. The voters decide the
   * accepted value if there is one, and otherwise the current layout with the next version number.
   */
  async finish(): Promise<void> {
    const { decisions, layouts, proposer, env } = this.#parts;
    await decisions.run(async () => {
      const current = layouts.current();
      if (current === undefined || !this.isPending()) return;
      const deadlineMs = env.clock.monotonicMs() + DECISION_TIMEOUT_MS;
      await proposer.decide(unchanged(current), deadlineMs);
    });
  }

  /** Whether it is time for this node to call `finish`. */
  isDue(): boolean {
    const { layouts, acceptor } = this.#parts;
    // While this node abstains the cluster is one voter short, so finish that version at once.
    if (layouts.abstainsThrough > layouts.version) return true;
    const heldMs = Math.max(layouts.frozenForMs(), acceptor.undecidedForMs());
    return heldMs > this.#patienceMs;
  }

  /** Whether this node is frozen, abstains or holds an accepted value until the next version is decided. */
  isPending(): boolean {
    const { layouts, acceptor } = this.#parts;
    const abstains = layouts.abstainsThrough > layouts.version;
    return abstains || layouts.frozen || acceptor.acceptedVersion() > 0;
  }
}

/** The same layout with the next version number. It ends a version that can no longer be used. */
export function unchanged(current: AdoptedLayout): LayoutDocument {
  const { document, hash } = current;
  return { ...document, version: document.version + 1, parent: hash };
}
