/** Finds a node whose requests keep waiting for database reads: it needs more memory, or a faster disk. */
import type { ReadsReport } from "../cluster/members/member-report.ts";
import type { Clock } from "../env/clock.ts";
import type { StoreCounters } from "../storage/store-options.ts";

/** A node is read-bound if its requests were waiting for this share of the last whole window. */
const WINDOW = { ms: 60_000, share: 0.75 };
/** Requests are waiting if reads block the event loop for this share of the time, or this many are in flight. */
const WAITING = { blockedShare: 0.2, readsInFlight: 1 };
/** A miss of the record cache needs about this many pages at most. Further ones were read for walks and transfers. */
const PAGES_PER_MISS = 4;

export type ReadCounters = Pick<
  StoreCounters,
  "cacheMisses" | "readWaitMs" | "readAheadPages" | "readAheadMs" | "isReadingAhead"
>;

export class ReadMonitor {
  /** Undefined until the first window has ended. */
  report: ReadsReport | undefined;
  readonly #clock: Pick<Clock, "monotonicMs">;
  #last: { readonly atMs: number; readonly counters: ReadCounters } | undefined;
  #window = { passedMs: 0, waitingMs: 0 };

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Call once per gossip round. `isServing`: the node has clients, and has ended the walk after its start. */
  sample(counters: ReadCounters, isServing: boolean): ReadsReport | undefined {
    const atMs = this.#clock.monotonicMs();
    const last = this.#last ?? { atMs, counters };
    this.#last = { atMs, counters };
    const ms = atMs - last.atMs;
    this.#window.passedMs += ms;
    if (isServing && wereWaiting(last.counters, counters, ms)) this.#window.waitingMs += ms;
    if (this.#window.passedMs < WINDOW.ms) return this.report;
    const isReadBound = this.#window.waitingMs >= WINDOW.share * this.#window.passedMs;
    this.#window = { passedMs: 0, waitingMs: 0 };
    this.report = { window: (this.report?.window ?? 0) + 1, isReadBound };
    return this.report;
  }
}

function wereWaiting(before: ReadCounters, now: ReadCounters, ms: number): boolean {
  // A busy processor slows statements too. Read-ahead then finds the pages cached, and turns itself off.
  if (!now.isReadingAhead && now.readAheadPages > 0) return false;
  if (now.readWaitMs - before.readWaitMs >= WAITING.blockedShare * ms) return true;
  const pages = Math.max(1, now.readAheadPages - before.readAheadPages);
  const forRequests = Math.min(
    1,
    (PAGES_PER_MISS * (now.cacheMisses - before.cacheMisses)) / pages,
  );
  return forRequests * (now.readAheadMs - before.readAheadMs) >= WAITING.readsInFlight * ms;
}
