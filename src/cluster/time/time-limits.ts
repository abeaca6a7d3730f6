/** Limits of the agreed time, and what happens at each. */

/** Distance from the median of the peers' clocks at which a node raises the alarm and lets others coordinate. */
export const CLOCK_OFFSET_ALARM_MS = 5_000;
/** The alarm clears below this, so that a clock near the threshold does not flap. */
export const CLOCK_OFFSET_CLEAR_MS = 4_000;
/** Slower gossip responses are not sampled: the error is half the round trip, and must be far below the alarm. */
export const CLOCK_SAMPLE_ROUND_TRIP_MAX_MS = 1_000;
/** A peer's clock sample expires after this. */
export const CLOCK_SAMPLE_LIFE_MS = 60_000;
/** After a jump of its clock, a node keeps its previous time for this long, unless a peer responds sooner. */
export const CLOCK_JUMP_HOLD_MS = 60_000;
/** Reaping ignores a forward jump for this long, so that a wrong clock can be fixed before it deletes live values. */
export const CLOCK_JUMP_MEMORY_MS = 3_600_000;
/** Stamps from the future are logged at most this often. They recur with every write to an affected key. */
export const FUTURE_STAMP_LOG_PAUSE_MS = 3_600_000;
