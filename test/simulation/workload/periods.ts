/** Reaping worlds divide the workload into this many periods. */
export const PERIODS = 3;
/** Clients are active for this share of each period, and idle for the rest. */
export const ACTIVE_SHARE = 0.25;
