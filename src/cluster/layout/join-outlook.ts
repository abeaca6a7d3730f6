/** What a node that asks to join knows of its admission, from the latest outcome at each address. */
import type { Clock } from "../../env/clock.ts";
import { JOIN_REFUSED_RETRY_MS, JOIN_RETRY_MAX_MS } from "../members/cluster-limits.ts";

/** Longer than any pause between two requests. An address that is no longer asked is then forgotten. */
const OUTCOME_LIFE_MS = JOIN_REFUSED_RETRY_MS + JOIN_RETRY_MAX_MS;

export type Outlook =
  /** `cleared`: the voter that will admit the node has found no obstacle. */
  | { readonly kind: "cleared" | "unknown" }
  /** `reason` is worded for the operator. */
  | { readonly kind: "blocked" | "unanswered"; readonly reason: string };

export class JoinOutlook {
  readonly #clock: Clock;
  readonly #outcomes = new Map<string, Outlook & { readonly atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  note(url: string, outcome: Outlook): void {
    this.#outcomes.set(url, { ...outcome, atMs: this.#clock.monotonicMs() });
  }

  /** A clearance counts most, because the obstacle that another member sees may be its own cut link. */
  current(): Outlook {
    const oldestMs = this.#clock.monotonicMs() - OUTCOME_LIFE_MS;
    const all = [...this.#outcomes.values()].filter(({ atMs }) => atMs >= oldestMs);
    for (const kind of ["cleared", "blocked", "unknown"]) {
      const found = all.find((one) => one.kind === kind);
      if (found !== undefined) return found;
    }
    const failures = all.flatMap((one) => ("reason" in one ? one.reason : []));
    if (failures.length === 0) return { kind: "unknown" };
    const advice = "Start the members, and check their logs, the network and --join or --founders";
    return {
      kind: "unanswered",
      reason: `It finds no working member: ${failures.join(", ")}. ${advice}`,
    };
  }
}
