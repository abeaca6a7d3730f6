import { Processors } from "../processors.ts";

const STRETCH_MS = 1_000;
/** An interval counts as undisturbed if CPU steal is at most this. */
const STOLEN_PERCENT_MAX = 1;

/** Client statistics for one phase of a rebalance. The phase starts on construction. */
export class Phase {
  readonly name: string;
  asked = 0;
  refused = 0;
  readonly #processors = new Processors();
  readonly #beganMs = performance.now();
  readonly #getsMs: number[] = [];
  /** Informational only: distinguishes a slow rebalance from a busy host. */
  readonly #undisturbedMs: number[] = [];
  #stolenPercent = 0;
  #stretch = { sinceMs: performance.now(), firstGet: 0, processors: new Processors() };

  constructor(name: string) {
    this.name = name;
  }

  noteGet(tookMs: number): void {
    this.#getsMs.push(tookMs);
    const { sinceMs, firstGet, processors } = this.#stretch;
    const nowMs = performance.now();
    if (nowMs - sinceMs < STRETCH_MS) return;
    if (processors.stolenPercent <= STOLEN_PERCENT_MAX) {
      this.#undisturbedMs.push(...this.#getsMs.slice(firstGet));
    }
    this.#stretch = { sinceMs: nowMs, firstGet: this.#getsMs.length, processors: new Processors() };
  }

  /** Of all gets, in ms. */
  get p99(): number {
    return quantile(this.#getsMs, 0.99);
  }

  /** REQUIRES: `end` was called. */
  get stolenPercent(): number {
    return this.#stolenPercent;
  }

  /** Ends the phase and returns a summary. */
  end(): string {
    this.#stolenPercent = this.#processors.stolenPercent;
    const ms = (of: readonly number[], share: number) => `${quantile(of, share).toFixed(1)} ms`;
    const all = this.#getsMs;
    const undisturbed = this.#undisturbedMs;
    const percent = ((100 * undisturbed.length) / Math.max(1, all.length)).toFixed(0);
    const seconds = ((performance.now() - this.#beganMs) / 1_000).toFixed(1);
    return [
      `${this.name}: ${seconds} s, ${this.asked} requests, ${this.refused} refused`,
      `gets: p50 ${ms(all, 0.5)}, p99 ${ms(all, 0.99)}`,
      String(this.#processors),
      `p99 ${ms(undisturbed, 0.99)} for the ${percent} % of gets in undisturbed seconds`,
    ].join("; ");
  }
}

function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.floor(sorted.length * share)] ?? 0;
}
