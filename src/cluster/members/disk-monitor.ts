/** Compares this node's fsync time with those that its peers report, and warns of a slow disk. */
import type { Logger } from "../../env/logger.ts";
import { SLOW_DISK_ALWAYS_MS, SLOW_DISK_FACTOR, SLOW_DISK_MIN_MS } from "./cluster-limits.ts";
import type { Member } from "./member-list.ts";
import type { DiskReport, MemberReport } from "./member-report.ts";

const ADVICE =
  "writes that need this node wait for its disk: check the disk's health, its I/O quota, and other programs that " +
  "use it (docs/operations/troubleshooting.md#a-slow-disk)";

/**
 * `fsyncMs` is null for an idle node. `peersMs` has the figures of the peers that report one. A warning ends only below
 * half of the threshold, so that a disk near it does not flap.
 */
export function judgeDisk(
  fsyncMs: number | null,
  peersMs: readonly number[],
  wasSlow: boolean,
): DiskReport {
  // The lower median, so that two slow disks of three are both compared with the fast one.
  const peersFsyncMs = [...peersMs].sort((a, b) => a - b)[(peersMs.length - 1) >> 1] ?? null;
  const relativeMs = (peersFsyncMs ?? Number.POSITIVE_INFINITY) * SLOW_DISK_FACTOR;
  const thresholdMs = Math.min(Math.max(relativeMs, SLOW_DISK_MIN_MS), SLOW_DISK_ALWAYS_MS);
  const isSlow = fsyncMs !== null && fsyncMs >= (wasSlow ? thresholdMs / 2 : thresholdMs);
  return { fsyncMs, peersFsyncMs, isSlow };
}

export class DiskMonitor {
  readonly #logger: Logger;
  #report: MemberReport = { sequence: 0, disk: judgeDisk(null, [], false) };

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** The result of the latest `check`. */
  get report(): MemberReport {
    return this.#report;
  }

  /** Logs when the warning begins or ends. */
  check(fsyncMs: number | null, peers: Iterable<Member>): void {
    const peersMs = [...peers].flatMap(({ state, entry }) =>
      state === "up" ? (entry.report?.disk.fsyncMs ?? []) : [],
    );
    const wasSlow = this.#report.disk.isSlow;
    const disk = judgeDisk(fsyncMs, peersMs, wasSlow);
    this.#report = { sequence: this.#report.sequence + 1, disk };
    if (disk.isSlow === wasSlow) return;
    const fields = { fsyncMs, peersFsyncMs: disk.peersFsyncMs };
    if (disk.isSlow) this.#logger.warn("disk-slow", { ...fields, advice: ADVICE });
    else this.#logger.info("disk-slow-over", fields);
  }
}
