/**
 * Tells whether the system keeps the event loop's thread waiting for a core. The thread cannot see that by itself:
 * its turns look empty while its clients, its peers or its own next turn stand in the run queue.
 *
 * Yielding removes the very waits that called for it, above all under a CPU limit, so the only way to learn that they
 * are over is to stop yielding. Each such trial that fails costs the clients one more wait. The verdict therefore holds
 * for a while, and twice as long each time that the waits come back at once. A single wait costs copying only a second.
 */
import { CORE_WAIT_PERCENT } from "../core/base/limits.ts";
import type { Clock } from "./clock.ts";

/** The usual period of a CPU limit. A shorter sample would take one preemption for a lack of cores. */
const SAMPLE_MS = 100;
const HOLD_MS = { min: 1_000, max: 32_000 };

/** How long the thread has been runnable without running, in all. Null where the system does not tell. */
export type ReadCoreWaitMs = () => number | null;

export class CoreWait {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #read: ReadCoreWaitMs;
  #sampledMs = Number.NEGATIVE_INFINITY;
  #waitedMs: number | null = null;
  #holdMs = HOLD_MS.min;
  #untilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, "monotonicMs">, read: ReadCoreWaitMs) {
    this.#clock = clock;
    this.#read = read;
  }

  /** Cheap enough for every turn: it asks the system at most once per sample. */
  get isKeptWaiting(): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#sampledMs >= SAMPLE_MS && this.#sample(nowMs)) this.#hold(nowMs);
    return nowMs < this.#untilMs;
  }

  /** True if the thread has waited for too much of the time since the last sample. */
  #sample(nowMs: number): boolean {
    const passedMs = nowMs - this.#sampledMs;
    const beforeMs = this.#waitedMs;
    this.#sampledMs = nowMs;
    this.#waitedMs = this.#read();
    if (beforeMs === null || this.#waitedMs === null) return false;
    return 100 * (this.#waitedMs - beforeMs) >= CORE_WAIT_PERCENT * passedMs;
  }

  #hold(nowMs: number): void {
    const freeForMs = nowMs - this.#untilMs;
    if (freeForMs >= HOLD_MS.min) this.#holdMs = HOLD_MS.min;
    else if (freeForMs >= 0) this.#holdMs = Math.min(HOLD_MS.max, 2 * this.#holdMs);
    this.#untilMs = nowMs + this.#holdMs;
  }
}
