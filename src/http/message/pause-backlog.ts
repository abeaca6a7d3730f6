/**
 * A process that was paused finds old requests in its sockets and its accept queue, whose clients have long failed
 * over. They look like new ones, so every request counts as old until that backlog has been read
 * (docs/internals/http.md#undated-writes-are-refused-after-a-pause).
 */
import { BACKLOG_MAX_MS, BACKLOG_MIN_MS, LONG_PAUSE_MS } from "../../core/base/limits.ts";
import { type MachineClock, withoutSkips } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { LISTEN_BACKLOG } from "../../env/listen-backlog.ts";
import type { Logger } from "../../env/logger.ts";
import { WakefulClock } from "../../env/wakeful-clock.ts";
import { nextTurn, sleep, type Worker } from "../../env/worker.ts";

const TICK_MS = 1_000;
/**
 * Twice the length of a listener's accept queue. A turn of the event loop accepts at least one connection and reads the
 * ready sockets, so turns measure the progress through the backlog however slow the machine is.
 */
const ACCEPT_TURNS = 2 * LISTEN_BACKLOG;
/** Pipelined requests are handled one by one. They have run out when this many turns pass without an old one. */
const QUIET_TURNS = 32;

export class PauseBacklog implements Worker {
  readonly name = "pause-backlog";
  readonly #clock: MachineClock;
  /** Also shows a pause in which the monotonic clock stood still, as in a suspended machine. */
  readonly #wakeful: WakefulClock;
  readonly #logger: Logger;
  /** When the process was last seen running, by the wakeful clock. Nothing is a pause before the first step. */
  #runningMs = Number.POSITIVE_INFINITY;
  /** Requests that began earlier may have waited through a pause. Infinite while the backlog is being read. */
  #readMs = Number.NEGATIVE_INFINITY;
  #pauses = 0;
  #oldRequests = 0;

  constructor({ clock, logger }: Pick<Env, "clock" | "logger">) {
    this.#clock = clock;
    this.#wakeful = new WakefulClock(withoutSkips(clock));
    this.#logger = logger;
  }

  /**
   * Whether a request that the node began to read at `startedMs`, by the monotonic clock, may have waited through a
   * long pause. Checks the clock itself, because after a pause a request may precede the timers.
   */
  includes(startedMs: number): boolean {
    if (this.#runningMs === Number.POSITIVE_INFINITY) return false;
    this.#noteRunning();
    if (startedMs >= this.#readMs) return false;
    this.#oldRequests++;
    return true;
  }

  async step(): Promise<number> {
    this.#noteRunning();
    if (this.#readMs !== Number.POSITIVE_INFINITY) return TICK_MS;
    const pauses = this.#pauses;
    await this.#untilRead();
    // Another pause has left another backlog.
    if (this.#pauses > pauses) return 0;
    this.#readMs = this.#clock.monotonicMs();
    return TICK_MS;
  }

  #noteRunning(): void {
    const nowMs = this.#wakeful.monotonicMs();
    const pausedMs = nowMs - this.#runningMs;
    this.#runningMs = nowMs;
    if (pausedMs <= LONG_PAUSE_MS) return;
    this.#pauses++;
    this.#readMs = Number.POSITIVE_INFINITY;
    this.#logger.warn("long-pause", { pausedMs: Math.round(pausedMs) });
  }

  async #untilRead(): Promise<void> {
    await this.#turns(ACCEPT_TURNS);
    // New requests may never leave a quiet moment.
    const giveUpMs = this.#clock.monotonicMs() + BACKLOG_MAX_MS;
    await sleep(this.#clock, BACKLOG_MIN_MS);
    let before: number;
    do {
      before = this.#oldRequests;
      await this.#turns(QUIET_TURNS);
    } while (this.#oldRequests > before && this.#clock.monotonicMs() < giveUpMs);
  }

  async #turns(count: number): Promise<void> {
    for (let turn = 0; turn < count; turn++) {
      await nextTurn(this.#clock);
      this.#noteRunning();
    }
  }
}
