/** When a cluster backup last succeeded. The command tells one node, and gossip spreads the time to all. */
import { readU64, writeU64 } from "../../core/base/big-endian.ts";
import { gauge, type Metric } from "../../core/base/metrics.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import type { Member } from "./member-list.ts";

const META = "last-backup";
const BYTES = 8;
/** A later time comes from a wrong clock, and would silence the alert until then. */
const AHEAD_MAX_MS = 60_000;

export class LastBackup {
  readonly #meta: MetaStore;
  readonly #nowMs: () => number;
  #storedMs: number;

  constructor(meta: MetaStore, nowMs: () => number) {
    const stored = meta.get(META);
    this.#meta = meta;
    this.#nowMs = nowMs;
    this.#storedMs = stored?.length === BYTES ? readU64(stored, 0) : 0;
  }

  /** In ms since 1970; null if no success is known. */
  get atMs(): number | null {
    return this.#storedMs > 0 && this.#isPlausible(this.#storedMs) ? this.#storedMs : null;
  }

  /** A change of `meta`. @throws DiskFullError */
  record(): number {
    this.#store(Math.floor(this.#nowMs()));
    return this.#storedMs;
  }

  adopt(peers: Iterable<Pick<Member, "entry">>): void {
    const ownMs = this.atMs ?? 0;
    let latestMs = ownMs;
    for (const { entry } of peers) {
      const atMs = entry.report?.backupMs ?? 0;
      if (atMs > latestMs && this.#isPlausible(atMs)) latestMs = atMs;
    }
    try {
      if (latestMs > ownMs) this.#store(latestMs);
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      // The peers tell it again after a restart.
      this.#storedMs = latestMs;
    }
  }

  collect(): Metric[] {
    const help = "When the last complete cluster backup ended; 0 if none was reported.";
    return [gauge("backup_last_success_timestamp_seconds", help, (this.atMs ?? 0) / 1000)];
  }

  #isPlausible(atMs: number): boolean {
    return atMs <= this.#nowMs() + AHEAD_MAX_MS;
  }

  #store(atMs: number): void {
    const bytes = new Uint8Array(BYTES);
    writeU64(bytes, 0, atMs);
    this.#meta.set(META, bytes);
    this.#storedMs = atMs;
  }
}
