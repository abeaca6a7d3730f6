/**
 * When a cluster backup last succeeded, and how often backups run. The command tells one node, and gossip spreads both
 * to all.
 */
import { backupAgeMaxMs } from "../../core/base/backup-age.ts";
import { gauge, type Metric } from "../../core/base/metrics.ts";
import { decodeU64s, encodeU64s } from "../../core/encoding/big-endian.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import type { Member } from "./member-list.ts";
import type { ScheduledBackup } from "./member-report.ts";

const META = "last-backup";
/** A row of its own: META is stored with a fixed length. */
const SCHEDULED_META = "last-scheduled-backup";
/** A later time comes from a wrong clock, and would silence the alert until then. */
const AHEAD_MAX_MS = 60_000;

export class LastBackup {
  readonly #meta: MetaStore;
  readonly #nowMs: () => number;
  #storedMs: number;
  #scheduled: ScheduledBackup;

  constructor(meta: MetaStore, nowMs: () => number) {
    this.#meta = meta;
    this.#nowMs = nowMs;
    this.#storedMs = decodeU64s(meta.get(META), 1)[0] ?? 0;
    const [atMs = 0, intervalMs = 0] = decodeU64s(meta.get(SCHEDULED_META), 2);
    this.#scheduled = { atMs, intervalMs };
  }

  /** In ms since 1970; null if no success is known. */
  get atMs(): number | null {
    return this.#isPlausible(this.#storedMs) ? this.#storedMs : null;
  }

  /** The last success that came with an interval. */
  get scheduled(): ScheduledBackup | null {
    return this.#isPlausible(this.#scheduled.atMs) ? this.#scheduled : null;
  }

  /**
   * Null if none applies. A backup without an interval leaves that of a running schedule in force. It ends that of an
   * overdue one, which it may have replaced.
   */
  get intervalMs(): number | null {
    const { scheduled, atMs } = this;
    if (scheduled === null || atMs === null) return null;
    const isReplaced = atMs - scheduled.atMs > backupAgeMaxMs(scheduled.intervalMs);
    return isReplaced ? null : scheduled.intervalMs;
  }

  /** A change of `meta`. @throws DiskFullError */
  record(intervalMs?: number): number {
    const atMs = Math.floor(this.#nowMs());
    const scheduled = intervalMs === undefined ? this.#scheduled : { atMs, intervalMs };
    this.#store(atMs, scheduled);
    this.#storedMs = atMs;
    this.#scheduled = scheduled;
    return atMs;
  }

  adopt(peers: Iterable<Pick<Member, "entry">>): void {
    let isNews = false;
    for (const { entry } of peers) {
      const { backupMs = 0, scheduledBackup: scheduled } = entry.report ?? {};
      if (backupMs > (this.atMs ?? 0) && this.#isPlausible(backupMs)) {
        this.#storedMs = backupMs;
        isNews = true;
      }
      if (scheduled && isLater(scheduled, this.scheduled) && this.#isPlausible(scheduled.atMs)) {
        this.#scheduled = scheduled;
        isNews = true;
      }
    }
    try {
      if (isNews) this.#store(this.#storedMs, this.#scheduled);
    } catch (error) {
      // On a full disk, the peers tell it again after a restart.
      if (!(error instanceof DiskFullError)) throw error;
    }
  }

  collect(): Metric[] {
    const { atMs, intervalMs } = this;
    return [
      gauge(
        "backup_last_success_timestamp_seconds",
        "When the last complete cluster backup ended; 0 if none was reported.",
        (atMs ?? 0) / 1000,
      ),
      gauge(
        "backup_interval_seconds",
        "How often cluster backups run; 0 if they report no interval.",
        (intervalMs ?? 0) / 1000,
      ),
      gauge(
        "backup_age_max_seconds",
        "The age at which the last cluster backup is overdue.",
        backupAgeMaxMs(intervalMs) / 1000,
      ),
    ];
  }

  #isPlausible(atMs: number): boolean {
    return atMs > 0 && atMs <= this.#nowMs() + AHEAD_MAX_MS;
  }

  #store(atMs: number, scheduled: ScheduledBackup): void {
    const rows = new Map([[META, encodeU64s([atMs])]]);
    if (scheduled.atMs > 0)
      rows.set(SCHEDULED_META, encodeU64s([scheduled.atMs, scheduled.intervalMs]));
    this.#meta.setAll(rows);
  }
}

/** The shorter interval wins a tie, so that all nodes agree. */
function isLater(one: ScheduledBackup, other: ScheduledBackup | null): boolean {
  return other === null || (one.atMs - other.atMs || other.intervalMs - one.intervalMs) > 0;
}
