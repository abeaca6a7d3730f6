/** The case "receipts were made while the clocks were ahead" of docs/reference/guarantees.md#expiry. */
import { RECEIPTS_MAX } from "../../../src/core/base/limits.ts";
import type { ExcuseName } from "../excuses.ts";
import type { World } from "../world.ts";

/**
 * For how long a key may stay full of receipts from the future, or 0. Only the tiny ledgers of some worlds can fill up,
 * and only a time outside the promise keeps them full.
 */
export function fullOfReceiptsMs({ clocks, kinds, options }: World): number {
  if (options.kinds?.receipts.max === RECEIPTS_MAX) return 0;
  const aheadMs = (excuses: Set<ExcuseName> | null): number =>
    clocks.errors("atomic", excuses)(0, kinds.wallMs).startAheadMs;
  const outsidePromiseMs = aheadMs(new Set());
  return outsidePromiseMs > aheadMs(null) ? outsidePromiseMs : 0;
}
