import type { HybridClock } from "./clock.ts";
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
