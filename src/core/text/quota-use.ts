/** How much of its quota a namespace uses, in the same words for the commands and the dashboard. */

/** The alert GyreQuotaNear has the same threshold. */
const NEAR_SHARE = 0.8;
const PERCENT_SHOWN_MAX = 999;

export interface QuotaUse {
  readonly state: "within" | "near" | "above";
  /** Such as `98%`. It is `100%` only for exactly the quota. */
  readonly percent: string;
}

/** REQUIRES: `bytesMax` is positive. */
export function quotaUse(bytes: number, bytesMax: number): QuotaUse {
  const exact = (100 * bytes) / bytesMax;
  if (bytes <= bytesMax) {
    const state = bytes / bytesMax >= NEAR_SHARE ? "near" : "within";
    return { state, percent: `${Math.floor(exact)}%` };
  }
  const isHuge = exact > PERCENT_SHOWN_MAX;
  return { state: "above", percent: isHuge ? `>${PERCENT_SHOWN_MAX}%` : `${Math.ceil(exact)}%` };
}
