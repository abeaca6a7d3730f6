import type { Clock } from "../../env/clock.ts";
import { sleep } from "../../env/worker.ts";

/**
 * What one piece of work counts at most: it may have stood behind the work of others for long, on a machine that has too much to do. The
 * worker is then to be slower, and still to come to an end.
 */
const PIECE_MS_MAX = 10;
/** The time of a piece is a mean of about so many. */
const PIECES_IN_MEAN = 4;
/** A turn that comes later than this has stood behind something, in this thread or for a processor. Requests of clients do the same. */
const LATE_MS = 4;
/** By so much a late turn makes the pauses longer, and a punctual one shorter. They stay as they are when one turn in forty is late. */
const SLOWER = 1.5;
const FASTER = 0.99;
const SLOWDOWN_MAX = 4;

/**
 * The part of this thread that a background worker may have. Requests of clients are served by the same thread: a worker that does its
 * work in small pieces, evenly apart, is hardly felt by them. Where pieces take longer, because the thread has other work, they come
 * more seldom. So they do where turns come late: other processes may want the same processors.
 */
export class ThreadShare {
  readonly #clock: Clock;
  #share: number;
  #pieceMs: number | null = null;
  #slowdown = 1;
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
    const countedMs = Math.min(PIECE_MS_MAX, (this.#pieceMs ?? 0) * this.#slowdown);
    this.#nextTurnMs = turnMs + countedMs / this.#share;
    // A timer takes a ms or more.
    if (turnMs - nowMs < 1) return;
    await sleep(this.#clock, turnMs - nowMs);
    const isLate = this.#clock.monotonicMs() - turnMs > LATE_MS;
    const slowdown = this.#slowdown * (isLate ? SLOWER : FASTER);
    this.#slowdown = Math.min(SLOWDOWN_MAX, Math.max(1, slowdown));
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
