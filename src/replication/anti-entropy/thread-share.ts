import type { Clock } from "../../env/clock.ts";
import { sleep } from "../../env/worker.ts";

/**
 * What one piece of work counts at most: it may have stood behind the work of others for long, on a machine that has too much to do. The
 * worker is then to be slower, and still to come to an end.
 */
const PIECE_MS_MAX = 10;
/** The time of a piece is a mean of about so many. */
const PIECES_IN_MEAN = 4;

/**
 * The part of this thread that a background worker may have. Requests of clients are served by the same thread: a worker that does its
 * work in small pieces, evenly apart, is hardly felt by them. Where pieces take longer, because the thread has other work, they come
 * more seldom.
 */
export class ThreadShare {
  readonly #clock: Clock;
  #share: number;
  #pieceMs: number | null = null;
  #nextTurnMs = Number.NEGATIVE_INFINITY;

  /** `share`: 1 for all of the thread. */
  constructor(clock: Clock, share: number) {
    this.#clock = clock;
    this.#share = share;
  }

  setShare(share: number): void {
    this.#share = share;
  }

  /**
   * Resolves when the caller may do one piece of work. Each caller gets a moment of its own: if all that wait went on at once, clients would
   * stand behind a dozen pieces.
   */
  async turn(): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const turnMs = Math.max(nowMs, this.#nextTurnMs);
    this.#nextTurnMs = turnMs + (this.#pieceMs ?? 0) / this.#share;
    // A timer takes a ms or more.
    if (turnMs - nowMs >= 1) await sleep(this.#clock, turnMs - nowMs);
  }

  /** Does one piece of work when its turn has come. */
  async run<Result>(piece: () => Result | Promise<Result>): Promise<Result> {
    await this.turn();
    const beganMs = this.#clock.monotonicMs();
    const result = await piece();
    this.spentSince(beganMs);
    return result;
  }

  /** `beganMs`, monotonic: when the piece of work began that has just ended. */
  spentSince(beganMs: number): void {
    const tookMs = Math.min(PIECE_MS_MAX, this.#clock.monotonicMs() - beganMs);
    this.#pieceMs ??= tookMs;
    this.#pieceMs += (tookMs - this.#pieceMs) / PIECES_IN_MEAN;
  }
}
