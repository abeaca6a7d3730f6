/**
 * Decides how the database returns its free pages to the file system (docs/internals/storage-format.md#free-pages).
 *
 * There are two ways. To *shrink* is to move the file's last pages into free ones and cut off its end. That needs no
 * free space, but it needs SQLite's pointer map, and SQLite searches the free list for each page. To *copy* is to write
 * the rows into a new file (database-renewal.ts). That takes the same time however many pages are free, and builds a
 * new pointer map, but it needs space for a second file.
 */

/** Fewer free pages are not worth releasing: new rows will reuse them. */
const FREE_PAGES_MIN = 1024;
/** Releasing starts when this share of the file is free. */
const FREE_SHARE_MIN = 1 / 8;
/** It goes on down to this part of both thresholds. Otherwise each further delete would start it again. */
const STOP_PART = 1 / 4;
/** The entries of the free list that one step of shrinking may search: some 3 ms. */
const SEARCHED_PAGES = 2 ** 21;
/** With a longer free list (512 MiB), such a step would release fewer than 16 pages. */
export const LONG_LIST_PAGES = 2 ** 17;
/** How long a long free list must have stopped growing before the file is copied. */
const SETTLE_MS = 60_000;

/** The file and its disk at one moment. */
export interface SpaceReading {
  /** The size of the file, including its free pages. */
  readonly filePages: number;
  readonly freePages: number;
  /** Files of 0.1.0 have none. */
  readonly hasPointerMap: boolean;
  readonly isPointerMapDamaged: boolean;
  /** The disk is full or nearly so. Space then matters more than latency. */
  readonly isUrgent: boolean;
  readonly isCopyUnderWay: boolean;
  /** A copy could not begin just now: there is no space for it, a backup runs, or the last one failed. */
  readonly isCopyRefused: boolean;
}

export interface SpaceState extends SpaceReading {
  /** The free pages that will probably be needed again. */
  readonly keptPages: number;
  /** The time since the free list last grew. */
  readonly settledMs: number;
  /** As in the last action that was carried out. */
  readonly isReleasing: boolean;
}

export type SpaceAction = {
  /** The next decision uses the lower thresholds. */
  readonly isReleasing: boolean;
} & (
  | {
      readonly kind: "wait";
      readonly reason: "little-free" | "no-pointer-map" | "list-growing" | "list-kept";
    }
  | {
      readonly kind: "shrink";
      readonly reason: "short-list" | "last-resort";
      readonly pagesMax: number;
    }
  | {
      readonly kind: "copy";
      readonly reason: "under-way" | "damaged-pointer-map" | "no-pointer-map" | "long-list";
    }
);

/** If the action is to begin a copy, and that fails, ask again with `isCopyRefused`. The second action is no copy. */
export function nextSpaceAction(state: SpaceState): SpaceAction {
  const { freePages, isCopyRefused, isReleasing, isUrgent } = state;
  if (mustCopy(state)) {
    const reason = state.isCopyUnderWay ? "under-way" : "damaged-pointer-map";
    return { kind: "copy", reason, isReleasing };
  }
  if (!isWorthReleasing(state)) {
    // New rows will use what is free.
    return { kind: "wait", reason: "little-free", isReleasing: false };
  }
  if (!state.hasPointerMap) {
    // No page can be moved, so only a copy makes this file smaller.
    return { kind: isCopyRefused ? "wait" : "copy", reason: "no-pointer-map", isReleasing: true };
  }
  if (freePages <= LONG_LIST_PAGES) {
    // The usual case. The longer the list, the fewer pages fit into one step.
    const pagesMax = Math.floor(SEARCHED_PAGES / freePages);
    return { kind: "shrink", reason: "short-list", pagesMax, isReleasing: true };
  }

  // The list is too long to shrink the file at a useful rate. A copy rewrites every row, so the lower thresholds do not
  // justify one, unless the disk is nearly full.
  if (!isUrgent && state.settledMs < SETTLE_MS) {
    // A mass delete is probably still running. A copy would include rows that are about to go, and be needed again.
    return { kind: "wait", reason: "list-growing", isReleasing: false };
  }
  if (!isCopyRefused) {
    // The new file has no free list at all.
    return { kind: "copy", reason: "long-list", isReleasing: isUrgent };
  }
  if (isUrgent) {
    // Nothing else can free space. Each page costs a search of the long list, so a step releases only one.
    return { kind: "shrink", reason: "last-resort", pagesMax: 1, isReleasing: true };
  }
  // The disk can spare the pages, and slow steps would delay requests for hours. The operator gets a warning.
  return { kind: "wait", reason: "list-kept", isReleasing: false };
}

/** Whether the file is to be copied however few of its pages are free. */
export function mustCopy(reading: SpaceReading): boolean {
  // A copy tracks every change until it ends, so it is finished even if the free pages were reused meanwhile.
  if (reading.isCopyUnderWay) return true;
  // The map cannot be repaired in place.
  return reading.isPointerMapDamaged && !reading.isCopyRefused;
}

function isWorthReleasing(state: SpaceState): boolean {
  const sparePages = state.isUrgent ? state.freePages : state.freePages - state.keptPages;
  const startPages = Math.max(FREE_PAGES_MIN, FREE_SHARE_MIN * state.filePages);
  return sparePages >= (state.isReleasing ? STOP_PART * startPages : startPages);
}
