import { type HybridClock, isSplit } from "./clock.ts";
import { newestStamp } from "./record.ts";
import type { CausalRecord, Stamp } from "./version.ts";

/**
 * The time at which a counter is read or changed. It follows the record's stamps, so that a node whose clock is a
 * little behind does not sum two windows.
 */
export function counterTimeMs(
  clock: HybridClock,
  record: CausalRecord,
  session: { readonly newestStamp: Stamp } | null,
): number {
  return Math.max(
    clock.nowForExpiryMs(newestStamp(record)),
    clock.nowForExpiryMs(session?.newestStamp),
  );
}

/** The time that selects the window of an add. While the clocks are split it is the later one, which loses no add. */
export function addTimeMs(clock: HybridClock, counterMs: number): number {
  const startMs = clock.nowForStartMs();
  return isSplit({ passedMs: counterMs, startMs }) ? startMs : counterMs;
}
