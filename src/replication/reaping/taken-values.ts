/**
 * Removes the expired ledgers that hold a taken value, in time for its erasure (docs/internals/erasure.md). The reaper
 * sweeps them too, but it may rest for half a grace period, and it waits for members that are down.
 */
import { takenSweepMs } from "../../core/atomic/sweep.ts";
import type { Key } from "../../core/base/key.ts";
import { QUIET_LIVES, REAP_KEYS_MAX } from "../../core/base/limits.ts";
import type { Worker } from "../../env/worker.ts";
import { WalkCursor } from "../../storage/contract/row-walk.ts";
import { keyOf } from "../replica/rows.ts";
import { type Reaping, sweepLedger } from "./reap-acts.ts";

/** Between the beginnings of two walks. */
export const TAKEN_PAUSE_MS = 10 * 60_000;

export class TakenValues implements Worker {
  readonly name = "reaper";
  readonly #reaping: Reaping;
  readonly #cursor: WalkCursor;
  readonly #found: Key[] = [];
  /** No ledger is due before this wall time. The rows from before the start are unknown. */
  #dueMs = 0;
  #nextWalkMs: number;

  constructor(reaping: Reaping) {
    const { r } = reaping;
    this.#reaping = reaping;
    // No row is quiet any sooner.
    this.#nextWalkMs = r.env.clock.monotonicMs() + (QUIET_LIVES + 1) * r.lifeMs;
    this.#cursor = new WalkCursor(r.store.walk, "reaper", {
      work: () => (this.#cursor.isDone || this.#found.length >= REAP_KEYS_MAX ? null : "reaper"),
      namespaces: () => this.#atomicNamespaces(),
      visit: (row, head) => {
        if (head === null) return;
        const dueMs = takenSweepMs(head);
        if (dueMs > r.clock.nowForExpiryMs()) this.#expect(dueMs);
        else {
          const key = keyOf(r, row.namespace, row.keyBytes);
          if (key !== null) this.#found.push(key);
        }
      },
    });
    this.#cursor.finish();
    r.store.observeRows({
      changed: (_key, _before, after, record) => {
        // A rollback does not tell which record it brings back.
        if (after !== null) this.#expect(record === undefined ? 0 : takenSweepMs(record));
      },
      lost: () => undefined,
    });
  }

  async step(): Promise<number> {
    const { clock, env } = this.#reaping.r;
    const nowMs = env.clock.monotonicMs();
    if (this.#found.length > 0) {
      await this.#sweep(this.#found.splice(0));
      return 0;
    }
    if (!this.#cursor.isDone) return this.#cursor.step();
    if (nowMs < this.#nextWalkMs) return this.#nextWalkMs - nowMs;
    this.#nextWalkMs = nowMs + TAKEN_PAUSE_MS;
    if (this.#dueMs <= clock.nowForExpiryMs() && this.#atomicNamespaces().length > 0) {
      this.#dueMs = Number.POSITIVE_INFINITY;
      this.#cursor.restart();
    }
    return 0;
  }

  async #sweep(keys: Key[]): Promise<void> {
    const { membership, scheduler, store } = this.#reaping.r;
    let swept = 0;
    const sweep = (key: Key): void => {
      const layout = membership.layout();
      const stored = store.read(key);
      if (layout === undefined || stored.state !== "record") return;
      if (!this.#reaping.quiet.isQuietRow(stored.sequence)) return;
      if (sweepLedger(this.#reaping, layout, key)) swept++;
    };
    try {
      await store.readAhead.rows(keys, "read", (key) => key);
      await store.whenMayCommit(() => undefined);
      await scheduler.inSlices("reaper", keys, (slice) => slice.forEach(sweep));
    } finally {
      if (swept < keys.length) this.#expect(0);
    }
  }

  #expect(atMs: number): void {
    if (atMs < this.#dueMs) this.#dueMs = atMs;
  }

  #atomicNamespaces(): number[] {
    const namespaces = this.#reaping.r.membership.layout()?.document.namespaces ?? [];
    return namespaces
      .flatMap(({ id, kind }) => (kind === "atomic" ? [id] : []))
      .sort((a, b) => a - b);
  }
}
