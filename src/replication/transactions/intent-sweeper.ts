/**
 * Cleans up after coordinators that have died (rule 12 of docs/internals/transactions.md).
 *
 * The local row only says where to look. It may have lost its round, or be behind the other owners, so a sweep acts on
 * what a round among them shows. A sweep is safe at any time, also beside the coordinator or another owner's sweep: the
 * waits here only keep it from taking a key's term from a live coordinator.
 */
import type { Key } from "../../core/base/key.ts";
import { INTENT_SWEEP_MIN_MS, REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import { gauge, type Metric } from "../../core/base/metrics.ts";
import type { Decision, Holder } from "../../core/intents/attempt.ts";
import { isPending, pendingOf } from "../../core/intents/pending-rows.ts";
import type { Worker } from "../../env/worker.ts";
import { attemptMs, outlast } from "../atomic/intent-wait.ts";
import type { IntentDeps, Intents } from "../atomic/intents.ts";
import type { Needs } from "../replica/context.ts";
import { routeOf } from "../routing/route.ts";
import { type PendingRow, PendingRows, type Sighting } from "./intent-sweeper-rows.ts";

const POLL_MS = 1_000;
/** The rows that one poll reads. The others have their turn in the next polls. */
const POLLED_ROWS_MAX = 2_048;
/** The sweeps that run at once. Further rows wait in order, so those that keep failing cannot starve the rest. */
const SWEEPS_MAX = 64;
/** One stalled intent is logged in this time. */
const LOG_INTERVAL_MS = 60_000;

interface Parts {
  readonly r: IntentDeps & Needs<"may" | "scheduler" | "store">;
  readonly intents: Intents;
  readonly isStopping: () => boolean;
  readonly rowsMax?: number;
}

export class IntentSweeper implements Worker {
  readonly name = "intent-sweeper";
  readonly #parts: Parts;
  readonly #rows: PendingRows;
  /** The rows that wait for a sweep, in order, and those that have one. */
  readonly #waiting = new Set<PendingRow>();
  readonly #running = new Set<PendingRow>();
  /** What a sweep has thrown. The next step throws it, so that it is logged. */
  #failure: Error | null = null;
  #nextLogMs = Number.NEGATIVE_INFINITY;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#rows = new PendingRows(parts.r, parts.rowsMax);
  }

  get workers(): readonly Worker[] {
    return [this, this.#rows.cursor];
  }

  /** The keys of this node whose intent is older than any request can be. */
  get stalledIntents(): number {
    let count = 0;
    for (const { intent } of this.#rows.all()) if (this.#isStalled(intent)) count++;
    return count;
  }

  collect(): Metric[] {
    return [
      gauge(
        "transaction_pending_rows",
        "Rows on this node that hold an intent or a decision of a transaction.",
        this.#rows.size,
      ),
      gauge(
        "transaction_stalled_intents",
        "Keys of this node that one transaction has locked for over a minute.",
        this.stalledIntents,
      ),
    ];
  }

  /** Does not wait for its sweeps, each of which may take a timeout. */
  async step(): Promise<number> {
    const { may, scheduler, store } = this.#parts.r;
    if (this.#rows.size === 0 && this.#failure === null) return POLL_MS;
    const rows = may.showRows ? this.#rows.next(POLLED_ROWS_MAX) : [];
    await store.readAhead.rows(rows, "read", ({ key }) => key);
    await scheduler.inSlices("reaper", rows, (slice) => {
      for (const row of slice) this.#examine(row);
    });
    for (const row of this.#waiting) if (!this.#rows.has(row)) this.#waiting.delete(row);
    this.#startSweeps();
    const failure = this.#failure;
    this.#failure = null;
    if (failure !== null) throw failure;
    return POLL_MS;
  }

  /** Notes what the row holds, and queues it if that has been there for too long. */
  #examine(row: PendingRow): void {
    const { env, store } = this.#parts.r;
    const stored = store.peek(row.key);
    if (stored.state !== "record" || !isPending(stored.record)) {
      this.#rows.forget(row.key);
      return;
    }
    const rank = this.#rankOf(row.key);
    // An orphaned row goes to the new owners, who sweep it. It stays known, because its shard may come back.
    const pending = rank === null ? null : pendingOf(stored.record);
    const nowMs = env.clock.monotonicMs();
    row.intent = sighted(row.intent, pending?.holder, nowMs);
    row.decision = sighted(row.decision, pending?.decisions[0], nowMs);
    if (pending?.holder && this.#isStalled(row.intent)) this.#logStalled(row.key, pending.holder);
    const sinceMs = Math.min(row.intent?.progressMs ?? nowMs, row.decision?.progressMs ?? nowMs);
    // The owners take turns, or their sweeps would contend for the key.
    const isDue = nowMs - sinceMs >= this.#patienceMs(row.key) + 2 * POLL_MS * (rank ?? 0);
    if (isDue && !this.#running.has(row)) this.#waiting.add(row);
  }

  /**
   * An attempt with the default timeout has ended by then, and one with a longer timeout has shown progress (locks.ts).
   * None outlives a message.
   */
  #patienceMs(key: Key): number {
    const { r } = this.#parts;
    return Math.min(Math.max(INTENT_SWEEP_MIN_MS, attemptMs(r, key)), r.lifeMs);
  }

  /** The number of owners before this node that seem up. Null if it is no owner. */
  #rankOf(key: Key): number | null {
    const { membership, self } = this.#parts.r;
    const layout = membership.layout();
    const owners = (layout && routeOf(layout, key)?.owners.all) ?? [];
    const at = owners.indexOf(self);
    if (at < 0) return null;
    return owners.slice(0, at).filter((owner) => membership.liveness(owner) === "up").length;
  }

  #startSweeps(): void {
    for (const row of this.#waiting) {
      if (this.#running.size >= SWEEPS_MAX || this.#parts.isStopping()) return;
      this.#waiting.delete(row);
      if (this.#rows.has(row)) this.#start(row);
    }
  }

  #start(row: PendingRow): void {
    this.#running.add(row);
    this.#sweep(row)
      .catch((cause: unknown) => {
        this.#failure = new Error(`Sweeping a transaction's key failed: ${cause}`, { cause });
      })
      .finally(() => {
        this.#running.delete(row);
        this.#startSweeps();
      });
  }

  /** A sweep that fails leaves the row as it is, and a later poll queues it again. */
  async #sweep({ key, intent, decision }: PendingRow): Promise<void> {
    const { r, intents } = this.#parts;
    // It must outlast the wait of rule 8, which is longer among slow owners.
    const timeoutMs = Math.min(REQUEST_TIMEOUT_DEFAULT_MS + attemptMs(r, key), r.lifeMs / 2);
    const budget = { dueMs: r.env.clock.monotonicMs() + timeoutMs, isBulk: true };
    // Queued like a write, so that all owners get the state that counts. A get in one round could show a majority
    // without an intent, and leave this node's row as it is for ever.
    const read = await intents.read(key, budget, true);
    if (read.status !== "decided") return;
    const { holder = null, decisions = [] } = read.result.pending ?? {};
    const resolve = async (): Promise<void> => {
      if (holder === null || holder.id !== intent?.id) return;
      // The wait of rule 8 starts anew with each sweep, and may be longer than a sweep. No attempt lives this long.
      const isGone = this.#isStalled(intent)
        ? (await intents.resolve(holder, [key], budget)) !== null
        : (await outlast(intents, key, holder, budget)) === null;
      if (isGone) r.counters.intentsSwept++;
    };
    const complete = async (one: Decision): Promise<void> => {
      if ((await intents.complete(key, one, budget)) === null) r.counters.decisionsSwept++;
    };
    const left = decisions.some(({ id }) => id === decision?.id) ? decisions : [];
    await Promise.all([resolve(), ...left.map(complete)]);
  }

  #isStalled(intent: Sighting | null): boolean {
    const { env, lifeMs } = this.#parts.r;
    return intent !== null && env.clock.monotonicMs() - intent.sinceMs > lifeMs;
  }

  #logStalled(key: Key, { primary }: Holder): void {
    const { clock, logger } = this.#parts.r.env;
    if (clock.monotonicMs() < this.#nextLogMs) return;
    this.#nextLogMs = clock.monotonicMs() + LOG_INTERVAL_MS;
    logger.warn("intent-stalled", { namespace: key.namespace, key: key.text, primary });
  }
}

/** Continues the earlier sighting, if the row still holds the same. */
function sighted(
  earlier: Sighting | null,
  held: { readonly id: string; readonly progress?: number } | null | undefined,
  nowMs: number,
): Sighting | null {
  if (!held) return null;
  const { id, progress = 0 } = held;
  if (earlier?.id !== id) return { id, sinceMs: nowMs, progress, progressMs: nowMs };
  return progress > earlier.progress ? { ...earlier, progress, progressMs: nowMs } : earlier;
}
