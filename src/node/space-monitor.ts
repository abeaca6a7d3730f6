/** Finds a disk that refuses writes although it shows free bytes: it may lack inodes, have reached a quota, or fail. */
import { DISK_FAULT_CHARACTERS_MAX, type SpaceReport } from "../cluster/members/member-report.ts";
import { gauge, type Metric } from "../core/base/metrics.ts";
import type { Clock } from "../env/clock.ts";
import type { DiskSpace } from "../env/disk.ts";

/** How long a disk counts as full after a refused write. The same as in the alert GyreDiskFull. */
const FULL_FOR_MS = 5 * 60_000;

export class SpaceMonitor {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #space: (() => DiskSpace) | undefined;
  readonly #fault: (() => string | null) | undefined;
  #refusedWrites = 0;
  #fullUntilMs = Number.NEGATIVE_INFINITY;

  constructor(
    clock: Pick<Clock, "monotonicMs">,
    space: (() => DiskSpace) | undefined,
    fault?: () => string | null,
  ) {
    this.#fault = fault;
    this.#clock = clock;
    this.#space = space;
  }

  /** Call once per gossip round, with the number of writes that this process has refused so far. */
  report(refusedWrites: number): SpaceReport {
    const nowMs = this.#clock.monotonicMs();
    if (refusedWrites > this.#refusedWrites) this.#fullUntilMs = nowMs + FULL_FOR_MS;
    this.#refusedWrites = refusedWrites;
    const { inodes = 0, freeInodes = 0 } = this.#space?.() ?? {};
    const percent = inodes === 0 ? null : Math.min(100, Math.floor((100 * freeInodes) / inodes));
    const fault = this.#fault?.()?.slice(0, DISK_FAULT_CHARACTERS_MAX).toWellFormed();
    return {
      isFull: nowMs < this.#fullUntilMs,
      freeInodesPercent: percent,
      isOutOfInodes: inodes > 0 && freeInodes === 0,
      ...(fault !== undefined && { fault }),
    };
  }

  collect(): Metric[] {
    const { inodes = 0, freeInodes = 0 } = this.#space?.() ?? {};
    if (inodes === 0) return [];
    return [
      gauge("disk_inodes", "Inodes of the data directory's disk.", inodes),
      gauge("disk_free_inodes", "Free inodes there. Each large value needs one.", freeInodes),
    ];
  }
}
