/**
 * Notices that the volume of the data directory is dead. A busy node does so by itself, because a failed commit ends
 * it. An idle one would stay ready, and take requests that it cannot serve.
 *
 * The node becomes unready and does not exit: the volume may come back, a restart mends nothing, and only a running
 * node can tell its peers and its operator what is wrong.
 */
import { DiskFaultError } from "../../src/env/files.ts";
import type { Logger } from "../../src/env/logger.ts";
import type { Worker } from "../../src/env/worker.ts";

/** An idle node notices within this time that its data directory was replaced. */
export const VOLUME_CHECK_MS = 1_000;
/** The volume counts as dead after this many failed probes in a row. One error may pass. */
const FAILED_PROBES = 3;
/**
 * And also once a probe has outlasted this many checks. Stalls of a working disk are shorter. Counting checks instead
 * of time leaves out the pauses of this process.
 */
const UNANSWERED_CHECKS = 15;
/** One probe in so many reads from the device. */
const READ_ONE_IN = 5;

const ADVICE =
  "this node is not ready until its disk works again: check dmesg, and that the volume is still attached " +
  "(docs/operations/troubleshooting.md#a-dead-volume)";

export interface VolumeMonitorParts {
  readonly logger: Logger;
  /** Rejects with DiskFaultError if the volume fails, and may never settle. `reads`: it must bypass all caches. */
  readonly probe: (reads: boolean) => Promise<void>;
}

export class VolumeMonitor implements Worker {
  readonly name = "data-path";
  /** How the volume fails, for the operator. Null while it works. */
  fault: string | null = null;
  readonly #parts: VolumeMonitorParts;
  #probes = 0;
  #failures = 0;
  /** The checks since the probe under way began. Null if there is none. */
  #waited: number | null = null;
  /** An error of the last probe that is not the disk's. The next step throws it, so that it is logged. */
  #otherError: { readonly error: unknown } | null = null;

  constructor(parts: VolumeMonitorParts) {
    this.#parts = parts;
  }

  /** Never waits for the probe, so that the node can stop while it hangs. There is only one at a time. */
  step(): Promise<number> {
    const other = this.#otherError;
    this.#otherError = null;
    if (this.#waited === null) void this.#probe();
    else if (++this.#waited === UNANSWERED_CHECKS) {
      this.#fail(`no response for ${(UNANSWERED_CHECKS * VOLUME_CHECK_MS) / 1_000} s or more`);
    }
    return other === null ? Promise.resolve(VOLUME_CHECK_MS) : Promise.reject(other.error);
  }

  async #probe(): Promise<void> {
    const { logger, probe } = this.#parts;
    // Only a read can clear a suspicion: the other calls may be served from memory.
    const isSuspect = this.#failures > 0 || this.fault !== null;
    this.#waited = 0;
    try {
      await probe(isSuspect || ++this.#probes % READ_ONE_IN === 0);
      if (this.fault !== null) logger.info("disk-failing-over");
      this.#failures = 0;
      this.fault = null;
    } catch (error) {
      if (!(error instanceof DiskFaultError)) this.#otherError = { error };
      else if (++this.#failures >= FAILED_PROBES) this.#fail(error.message);
    } finally {
      this.#waited = null;
    }
  }

  #fail(reason: string): void {
    if (this.fault === null) this.#parts.logger.error("disk-failing", { reason, advice: ADVICE });
    this.fault = reason;
  }
}
