/**
 * When a list lets replicas leave out their runs of dead rows, and what it may conclude without those rows
 * (docs/internals/dead-runs.md). A key that has a value in none of the scanned records has none in their merge.
 */
import { hasClusterVersion } from "../../cluster/members/new-features.ts";
import type { Session } from "../../core/records/session.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { Needs } from "../replica/context.ts";
import { deadFromMs } from "../replica/dead-rows.ts";
import type { NodeScan } from "./gather-scans.ts";

/** Disputed keys that one page reads singly. More mean that a replica lags, and then whole scans are cheaper. */
export const DISPUTED_KEYS_MAX = 16;

/** The `deadAtMs` of a list's scans: this node's time. Undefined if they must leave out no row. */
export function deadAtMsFor(
  r: Needs<"clock" | "membership">,
  session: Session | null,
): number | undefined {
  if (!hasClusterVersion(r.membership, 9)) return undefined;
  const nowMs = Math.floor(r.clock.nowForExpiryMs(session?.newestStamp));
  return session !== null && mayKnowNewerValue(session, nowMs) ? undefined : nowMs;
}

/**
 * Whether the session may have seen a value that a majority lacks. It knows the key only by its hash, so an older
 * tombstone in a scan is all that makes the list read it.
 */
function mayKnowNewerValue({ entries, evictions }: Session, nowMs: number): boolean {
  if (evictions.owner !== undefined || evictions.any !== undefined) return true;
  return entries.some(
    ({ holders, goneFromMs }) =>
      holders !== "majority" && (goneFromMs === null || goneFromMs > nowMs),
  );
}

/**
 * True if the rows show a value, and an owner may have left out the record that replaces it.
 * @param holders the scans whose next row has the key.
 */
export function isDisputed(
  merged: CausalRecord,
  owners: readonly NodeScan[],
  holders: readonly NodeScan[],
  nowMs: number,
): boolean {
  const isInGap = (scan: NodeScan): boolean =>
    !holders.includes(scan) && scan.gaps?.has(scan.consumed) === true;
  return owners.some(isInGap) && deadFromMs(merged) > nowMs;
}

export function hasGaps({ gaps }: NodeScan): boolean {
  return gaps !== undefined && gaps.size > 0;
}
