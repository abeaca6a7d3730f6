import type { DeadlineEnv } from "../../../env/env.ts";

/** Consecutive failures after which messages are briefly refused: waiting for each timeout would delay quorums. */
const FAILURES_TO_SHED = 3;
const PAUSE_MIN_MS = 50;
/** Gossip decides liveness, so a peer that is back must be retried within this. */
const PAUSE_MAX_MS = 1_000;

/**
 * Refuses messages to a repeatedly failing peer, with a short, jittered exponential backoff. A full circuit breaker
 * would be a second failure detector.
 */
export class LoadShedder {
  /** How long the latest failed request had been under way. */
  failedAfterMs = 0;
  readonly #env: Pick<DeadlineEnv, "clock" | "random">;
  #failures = 0;
  #failedMs = Number.NEGATIVE_INFINITY;
  #untilMs = Number.NEGATIVE_INFINITY;

  constructor(env: Pick<DeadlineEnv, "clock" | "random">) {
    this.#env = env;
  }

  /** True while messages are to be refused. */
  isClosed(nowMs: number): boolean {
    return nowMs < this.#untilMs;
  }

  /** After a pause one request finds out whether the peer is back. */
  get isProbing(): boolean {
    return this.#failures >= FAILURES_TO_SHED;
  }

  /** The peer responded or restarted, so earlier failures no longer count. */
  open(): void {
    this.#failures = 0;
    this.#untilMs = Number.NEGATIVE_INFINITY;
  }

  /** Ignores requests that were in flight at the previous failure: one broken connection fails them all. */
  noteFailure(sentMs: number): void {
    if (sentMs < this.#failedMs) return;
    const nowMs = this.#env.clock.monotonicMs();
    this.#failedMs = nowMs;
    this.failedAfterMs = nowMs - sentMs;
    this.#failures++;
    if (!this.isProbing) return;
    const doublings = Math.min(this.#failures - FAILURES_TO_SHED, 10);
    const pauseMs = Math.min(PAUSE_MAX_MS, PAUSE_MIN_MS * (1 << doublings));
    const half = Math.ceil(pauseMs / 2);
    this.#untilMs = nowMs + half + this.#env.random.below(half);
  }
}
