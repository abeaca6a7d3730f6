/**
 * Follows the sizes of the database and its free list, to predict which free pages will be needed again.
 *
 * Many workloads fill and empty the database in a cycle, such as a nightly import whose keys expire. By thresholds
 * alone, the file would shrink and regrow in every cycle, and each time move or copy its rows for nothing. So it
 * shrinks the first time, when nothing is known. If it then grows back, that was a mistake, and as many pages as it
 * took back are kept from then on. A workload may also end, so a page is only kept while the data has needed it within
 * the last eight days. Nothing is stored: after a restart the file shrinks once more.
 */

const HOUR_MS = 3_600_000;
/** Longer than a weekly cycle. */
const KEEP_HOURS = 8 * 24;
/** The free list counts as growing when it gains a hundredth. A trickle of deletes must not put a copy off forever. */
const GROWTH_FACTOR = 1.01;

export class SpaceHistory {
  /** The size of the file in the last sample, and the greatest in any. */
  #filePages = 0;
  #peakFilePages = 0;
  /** What the file took back after it had shrunk, and still has. */
  #regrownPages = 0;
  /** The pages in use in the last sample, and the most in each of the last KEEP_HOURS. */
  #usedPages = 0;
  readonly #peakUsedByHour = new Map<number, number>();
  /** The free list's least length since it last grew, and the time of that growth. */
  #leastFreePages = Number.POSITIVE_INFINITY;
  #grewAtMs = Number.NEGATIVE_INFINITY;

  /** Adds a sample. Repeating the last one changes nothing. `nowMs` is monotonic. */
  observe(filePages: number, freePages: number, nowMs: number): void {
    // Growth beyond the peak is new data, and no sign that shrinking was a mistake.
    const changePages = Math.min(filePages, this.#peakFilePages) - this.#filePages;
    if (changePages < 0) {
      // The file has shrunk. Pages that were released all the same, as on a full disk, can no longer be kept.
      this.#regrownPages = Math.min(this.#regrownPages, freePages);
    } else {
      this.#regrownPages += changePages;
    }
    this.#filePages = filePages;
    this.#peakFilePages = Math.max(this.#peakFilePages, filePages);
    this.#usedPages = filePages - freePages;
    // A file grows only when all its pages are in use, even if some were freed again before this sample.
    this.#noteUse(changePages > 0 ? filePages : this.#usedPages, nowMs);
    this.#noteFreeList(freePages, nowMs);
  }

  /** How many of the free pages will probably be needed again. */
  get keptPages(): number {
    const peakUsedPages = Math.max(0, ...this.#peakUsedByHour.values());
    return Math.min(this.#regrownPages, peakUsedPages - this.#usedPages);
  }

  /** The time since the free list last grew; infinite if it was never seen to. */
  settledMs(nowMs: number): number {
    return nowMs - this.#grewAtMs;
  }

  #noteUse(pages: number, nowMs: number): void {
    const peaks = this.#peakUsedByHour;
    const hour = Math.floor(nowMs / HOUR_MS);
    peaks.set(hour, Math.max(peaks.get(hour) ?? 0, pages));
    for (const past of peaks.keys()) {
      if (past < hour - KEEP_HOURS) peaks.delete(past);
    }
  }

  #noteFreeList(freePages: number, nowMs: number): void {
    if (freePages > GROWTH_FACTOR * this.#leastFreePages) {
      this.#grewAtMs = nowMs;
      this.#leastFreePages = freePages;
    } else {
      this.#leastFreePages = Math.min(this.#leastFreePages, freePages);
    }
  }
}
