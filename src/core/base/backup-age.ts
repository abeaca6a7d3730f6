/** When the last cluster backup is overdue. The nodes' metrics and `gyre doctor` share this rule. */

const HOUR_MS = 3_600_000;
/** Assumed for backups that report no interval. */
const DAILY_MS = 24 * HOUR_MS;
/** A rare backup may start late and take a while, but must not be missed twice before anyone is told. */
const LATE_MAX_MS = 2 * HOUR_MS;

/** The longest interval that a backup may report. */
export const BACKUP_INTERVAL_MAX_MS = 366 * DAILY_MS;

/** Three intervals, but at most two hours more than one: 45 min for 15 min, and 26 h for a day or for none. */
export function backupAgeMaxMs(intervalMs: number | null): number {
  const everyMs = intervalMs ?? DAILY_MS;
  return everyMs + Math.min(2 * everyMs, LATE_MAX_MS);
}
