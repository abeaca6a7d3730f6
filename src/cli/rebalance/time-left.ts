/** Estimates how long a rebalance will still take, from its recent progress. */

/** About one rebalance round. Older progress says little, because the rate limit and the load change. */
const WINDOW_MS = 120_000;
/** With less progress than this in less time than this, an estimate would be a guess. */
const SHARE_MIN = 0.02;
const SPAN_MIN_MS = 20_000;

export class TimeLeft {
  #samples: { readonly share: number; readonly atMs: number }[] = [];

  reset(): void {
    this.#samples = [];
  }

  /** Takes the progress from 0 to 1. Null if there is too little recent progress for an estimate. */
  estimateMs(share: number, nowMs: number): number | null {
    // Progress falls when a round is aborted or the target changes.
    const recent = this.#samples.filter(
      (one) => nowMs - one.atMs <= WINDOW_MS && one.share <= share,
    );
    this.#samples = [...recent, { share, atMs: nowMs }];
    const [first] = recent;
    if (first === undefined || first.share === share || share === 1) return null;
    const done = share - first.share;
    const spanMs = nowMs - first.atMs;
    if (done < SHARE_MIN && spanMs < SPAN_MIN_MS) return null;
    const leftMs = (spanMs * (1 - share)) / done;
    // Give no estimate if there has been no progress for longer than it.
    const stillSinceMs = recent.find((one) => one.share === share)?.atMs ?? nowMs;
    return nowMs - stillSinceMs > leftMs ? null : leftMs;
  }
}
