/** Flow control for the pieces of large values: a window for each peer, within one memory budget for the node. */
import {
  PIECE_QUEUED_MAX_MS,
  PIECE_WINDOW_MAX,
  PIECE_WINDOW_MIN,
  PIECES_AHEAD_MAX,
} from "../../core/base/limits.ts";

/** The transfer time of a piece at 50 MiB/s. The window covers the bandwidth-delay product of such a link. */
const PIECE_MS = 5;

/**
 * How many pieces of one value may be in transit between this node and a peer. It grows with the round-trip time. It
 * shrinks when pieces queue up on a slow link, where a full window would outlast their timeout.
 */
export class PieceWindow {
  /** Additive increase, multiplicative decrease. */
  #limit = PIECE_WINDOW_MAX / 2;
  #halvedMs = Number.NEGATIVE_INFINITY;

  size(roundTripMs: number): number {
    return Math.min(this.#limit, PIECE_WINDOW_MIN + Math.floor(roundTripMs / PIECE_MS));
  }

  /** The request for a piece has ended, with or without success. Times are monotonic. */
  observe(sentMs: number, nowMs: number, roundTripMs: number): void {
    if (nowMs - sentMs <= roundTripMs + PIECE_QUEUED_MAX_MS) {
      this.#limit = Math.min(PIECE_WINDOW_MAX, this.#limit + 1);
    } else if (sentMs >= this.#halvedMs) {
      // The pieces of one window are late together, and count once.
      this.#limit = Math.max(PIECE_WINDOW_MIN, Math.floor(this.#limit / 2));
      this.#halvedMs = nowMs;
    }
  }
}

/** One transfer's share of the budget. */
export interface PieceLease {
  /** Sets the share to `pieces`, or to 0 if that is negative. False, with the share unchanged, if too few are free. */
  hold(pieces: number): boolean;
}

/** The pieces that all windows of a node may hold. Nothing waits for it: a transfer that gets none is only slower. */
export class PieceBudget {
  #free = PIECES_AHEAD_MAX;

  get free(): number {
    return this.#free;
  }

  /** Background transfers leave half of the budget to clients. */
  lease(isBackground = false): PieceLease {
    const reserved = isBackground ? PIECES_AHEAD_MAX / 2 : 0;
    let held = 0;
    return {
      hold: (pieces) => {
        const more = Math.max(0, pieces) - held;
        if (more > Math.max(0, this.#free - reserved)) return false;
        this.#free -= more;
        held += more;
        return true;
      },
    };
  }
}
