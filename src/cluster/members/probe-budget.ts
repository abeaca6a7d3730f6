/**
 * Makes probes back off while they are slow (docs/internals/membership.md#probes-have-budgets). Every lost request is a
 * reason to probe, so nodes that are short of processor time would otherwise keep each other overloaded for ever.
 *
 * It is a token bucket, like a retry budget. A probe takes a token, and returns it if it ends promptly. The tokens of
 * slow probes are earned back by prompt gossip exchanges. A dead peer or a cut link leaves most of those working, so
 * its probes go at once. Overload delays them too, and then only a slow refill remains.
 */
import type { Clock } from "../../env/clock.ts";
import { PROBE_TOKENS_MIN, PROMPT_RESPONSE_MS } from "./cluster-limits.ts";

export interface ProbeBudgetParts {
  readonly clock: Pick<Clock, "monotonicMs">;
  /** The number of other nodes. */
  readonly peers: () => number;
  /** How many gossip exchanges have been prompt, whichever side began them. */
  readonly promptExchanges: () => number;
  /** One token returns in this time, even without any such exchange. */
  readonly refillMs: number;
}

/** Each kind of probe has its own, so that none can starve another. */
export class ProbeBudget {
  readonly #parts: ProbeBudgetParts;
  #inFlight = 0;
  /** Tokens of slow probes that have not been earned back. */
  #spent = 0;
  #refilledMs = 0;
  #exchanges = 0;

  constructor(parts: ProbeBudgetParts) {
    this.#parts = parts;
  }

  /** Whether a probe may start now. Half of the peers can be probed at once, as after the loss of a region. */
  get hasToken(): boolean {
    this.#refill();
    const tokens = Math.max(PROBE_TOKENS_MIN, Math.ceil(this.#parts.peers() / 2));
    return this.#inFlight + this.#spent + 1 <= tokens;
  }

  /** Runs a probe, and passes its error on. REQUIRES: `hasToken` */
  async run(probe: () => Promise<void>): Promise<void> {
    const { clock } = this.#parts;
    const startedMs = clock.monotonicMs();
    this.#inFlight++;
    try {
      await probe();
    } finally {
      this.#refill();
      this.#inFlight--;
      if (clock.monotonicMs() - startedMs > PROMPT_RESPONSE_MS) this.#spent++;
    }
  }

  /** Starts a probe for each target, in order, while there are tokens. The caller offers the rest again later. */
  start<T>(targets: readonly T[], probe: (target: T) => Promise<void>): void {
    for (const target of targets) {
      if (!this.hasToken) return;
      void this.run(() => probe(target));
    }
  }

  #refill(): void {
    const { clock, promptExchanges, refillMs } = this.#parts;
    const nowMs = clock.monotonicMs();
    const exchanges = promptExchanges();
    const earned = exchanges - this.#exchanges + (nowMs - this.#refilledMs) / refillMs;
    this.#spent = Math.max(0, this.#spent - earned);
    this.#exchanges = exchanges;
    this.#refilledMs = nowMs;
  }
}
