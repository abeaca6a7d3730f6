import {
  BEHIND_THREAD_PERCENT,
  HOUSEKEEPING_THREAD_PERCENT,
  OUTPACED_THREAD_PERCENT,
  THREAD_PERCENT_MAX,
  URGENT_THREAD_PERCENT,
} from "../core/base/limits.ts";
import type { Clock } from "./clock.ts";
import { CoreWait, type ReadCoreWaitMs } from "./core-wait.ts";

/** Work that restores redundancy, or that an operator waits for. */
const URGENT = [
  "anti-entropy",
  "backup",
  "drain",
  "handoff",
  "receive-rows",
  "recovery",
  "restore",
  "send-rows",
  "transfer-values",
  "trees",
] as const;

type Housekeeping = "orphaned-rows" | "reaper" | "scrub" | "space" | "value-files";
export type Work = (typeof URGENT)[number] | Housekeeping;

/** `rows` are expected to fit into its time. If rows differ much in cost, it also stops once `isOver`. */
type Slice<Result> = (rows: number, isOver: () => boolean) => Result;

/** The length of a slice. A request that arrives meanwhile waits for it. */
const SLICE_MS = { withClients: 2, idle: 8, max: 25 };
/** The estimated time of a row, before the first slice and at least. */
const ROW_MS = { first: 1 / 32, min: 1 / 64 };
/** A slice has fixed costs too, such as a commit. */
const ROWS_MIN = 4;
/** A shorter turn of the event loop, or slice, has found nothing to do. */
const EMPTY_MS = 0.1;
/** A node is idle this long after its last request. */
const IDLE_AFTER_MS = 1_000;
/** This long shows whether requests, or urgent slices, are still arriving. */
const PROBE_MS = 100;
/** Outlasts the pauses of a restore whose requests go to the nodes in turn. */
const RESTORING_FOR_MS = 10_000;
const BEHIND_FOR_MS = 10_000;
/** While housekeeping is outpaced, its slices may be this many times longer beside long turns. */
const OUTPACED_STRETCH = 8;
/** How far housekeeping is behind. The numbers are part of the peer protocol. */
export const LAG = { none: 0, overdue: 1, outpaced: 2 } as const;

interface WorkClass {
  readonly waiting: ((untilMs: number) => void)[];
  /** A token bucket of thread time, which fills at the share of the class. */
  creditMs: number;
  /** Until then, a new slice of a saturated node still belongs to the current turn. */
  openUntilMs?: number;
  /** A stall of the machine during a slice must not stop the class for long. */
  readonly debtMaxMs: number;
  /** A timer will end its wait for credit. */
  hasTimer?: boolean;
}

interface YieldSignals {
  readonly coreWaitMs: ReadCoreWaitMs;
  /** The clients' requests so far, as a coordinator only. */
  readonly countCoordinated: () => number;
}

const NO_SIGNALS: YieldSignals = { coreWaitMs: () => null, countCoordinated: () => 0 };

/** Tells from a count of requests whether they are still arriving. */
class Arrivals {
  readonly #clock: Clock;
  readonly #count: () => number;
  #requests = 0;
  #countedMs = Number.NEGATIVE_INFINITY;
  #idleFromMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, count: () => number) {
    this.#clock = clock;
    this.#count = count;
  }

  get areRecent(): boolean {
    const requests = this.#count();
    const nowMs = this.#clock.monotonicMs();
    if (requests !== this.#requests) {
      const areRecent = nowMs - this.#countedMs < IDLE_AFTER_MS;
      this.#idleFromMs = nowMs + (areRecent ? IDLE_AFTER_MS : PROBE_MS);
    }
    this.#requests = requests;
    this.#countedMs = nowMs;
    return nowMs < this.#idleFromMs;
  }
}

/**
 * Decides when background work runs on the thread that serves clients (docs/internals/scheduler.md). Only the
 * synchronous part of a slice counts, so other slices run while one waits for an fsync or a peer.
 */
export class Scheduler {
  readonly spentMs = new Map<Work, number>();
  /** Multiplies the shares, for an operator who accepts slower requests. At least 1. */
  urgency = 1;
  readonly #clock: Clock;
  readonly #requests: Arrivals;
  readonly #coordinated: Arrivals;
  readonly #coreWait: CoreWait;
  readonly #urgent: WorkClass = { waiting: [], creditMs: 0, debtMaxMs: 10 };
  readonly #housekeeping: WorkClass = { waiting: [], creditMs: 0, debtMaxMs: 200 };
  readonly #rowMs = new Map<string, number>();
  #isScheduled = false;
  #creditedMs = Number.NEGATIVE_INFINITY;
  #behindUntilMs = Number.NEGATIVE_INFINITY;
  #outpacedUntilMs = Number.NEGATIVE_INFINITY;
  /** Urgent work is under way, although it may now wait for an fsync or a peer. */
  #urgentUntilMs = Number.NEGATIVE_INFINITY;
  #restoringUntilMs = Number.NEGATIVE_INFINITY;

  /**
   * @param countRequests the clients' requests so far, as a coordinator or as a replica.
   * @param signals without them, urgent work never yields.
   */
  constructor(clock: Clock, countRequests: () => number, signals: YieldSignals = NO_SIGNALS) {
    this.#clock = clock;
    this.#requests = new Arrivals(clock, countRequests);
    this.#coordinated = new Arrivals(clock, signals.countCoordinated);
    this.#coreWait = new CoreWait(clock, signals.coreWaitMs);
  }

  get hasClients(): boolean {
    return this.#requests.areRecent;
  }

  /** The share of the thread that urgent work keeps however many requests wait, from 0 to 1. */
  get urgentShare(): number {
    return this.#shareOf(URGENT_THREAD_PERCENT);
  }

  /** Urgent work gets only its share, even on an idle thread: what it leaves goes to those that wait for a core. */
  get isYielding(): boolean {
    // A replica cannot tell the writes of a restore from those of clients, and a restore must not yield to itself.
    const isRestoring = this.#clock.monotonicMs() < this.#restoringUntilMs;
    const clients = isRestoring ? this.#coordinated : this.#requests;
    return clients.areRecent && this.#coreWait.isKeptWaiting;
  }

  /** Raises the share of housekeeping for a while. A worker calls this at each step while it is overdue. */
  noteBehind(lag: number = LAG.overdue): void {
    const untilMs = this.#clock.monotonicMs() + BEHIND_FOR_MS;
    if (lag >= LAG.overdue) this.#behindUntilMs = untilMs;
    if (lag >= LAG.outpaced) this.#outpacedUntilMs = untilMs;
  }

  get isOutpaced(): boolean {
    return this.#clock.monotonicMs() < this.#outpacedUntilMs;
  }

  /** Runs a slice when its turn has come. Slices of one `kind` share an estimate of the time of a row. */
  run<Result>(work: Work, slice: Slice<Result>, kind: string = work): Promise<Awaited<Result>> {
    return new Promise((resolve) => {
      const start = async (untilMs: number): Promise<Awaited<Result>> =>
        await this.runNow(work, slice, kind, untilMs);
      const { waiting, creditMs, openUntilMs = 0 } = this.#classOf(work);
      const fits = this.#clock.monotonicMs() + SLICE_MS.withClients / 2 < openUntilMs;
      if (fits && creditMs >= 0 && waiting.length === 0)
        resolve(Promise.resolve(openUntilMs).then(start));
      else {
        waiting.push((untilMs) => resolve(start(untilMs)));
        this.#schedule();
      }
    });
  }

  /** For a slice that has to wait for the disk after its turn has come, and then uses `runNow`. */
  turn(work: Work): Promise<void> {
    return this.run(work, () => undefined, "fixed");
  }

  /** Runs a slice without waiting. Later slices of its class wait for the time that it takes. */
  runNow<Result>(
    work: Work,
    slice: Slice<Result>,
    kind: string = work,
    untilMs: number = this.#clock.monotonicMs() + this.#sliceMs(),
  ): Result {
    const beganMs = this.#clock.monotonicMs();
    const rowMs = this.#rowMs.get(kind) ?? ROW_MS.first;
    const rows = Math.max(ROWS_MIN, Math.round((untilMs - beganMs) / rowMs));
    try {
      return slice(rows, () => this.#clock.monotonicMs() >= untilMs);
    } finally {
      const tookMs = this.#clock.monotonicMs() - beganMs;
      // It falls slowly, since a slice may have found fewer rows. One garbage collection must not raise it much.
      const estimateMs = Math.max(ROW_MS.min, 0.8 * rowMs, Math.min(tookMs / rows, 4 * rowMs));
      if (tookMs > EMPTY_MS) this.#rowMs.set(kind, estimateMs);
      this.charge(work, tookMs);
    }
  }

  /** `runNow` for work of a given size, such as a message from a peer. */
  timed<Result>(work: Work, act: () => Result): Result {
    return this.runNow(work, act, "fixed");
  }

  /** Counts thread time that no slice has measured. */
  charge(work: Work, ms: number): void {
    this.spentMs.set(work, (this.spentMs.get(work) ?? 0) + ms);
    const own = this.#classOf(work);
    if (work === "restore") this.#restoringUntilMs = this.#clock.monotonicMs() + RESTORING_FOR_MS;
    if (own === this.#urgent && ms > EMPTY_MS)
      this.#urgentUntilMs = this.#clock.monotonicMs() + PROBE_MS;
    if (this.#isContended()) own.creditMs = Math.max(-own.debtMaxMs, own.creditMs - ms);
  }

  /** Passes all items to `act`, one slice after another. `from` is the index of the slice's first item. */
  async inSlices<Item>(
    work: Work,
    items: readonly Item[],
    act: (slice: readonly Item[], from: number) => void | Promise<void>,
  ): Promise<void> {
    let at = 0;
    const next = (rows: number): void | Promise<void> => {
      const from = at;
      at += rows;
      return act(items.slice(from, at), from);
    };
    while (at < items.length) await this.run(work, next, `${work} items`);
  }

  #classOf(work: Work): WorkClass {
    return (URGENT as readonly Work[]).includes(work) ? this.#urgent : this.#housekeeping;
  }

  #shareOf(percent: number): number {
    return Math.min(THREAD_PERCENT_MAX, this.urgency * percent) / 100;
  }

  #sliceMs(): number {
    return this.hasClients ? SLICE_MS.withClients : SLICE_MS.idle;
  }

  #isContended(): boolean {
    return this.hasClients || this.#clock.monotonicMs() < this.#urgentUntilMs;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const sinceMs = this.#clock.monotonicMs();
    this.#clock.endOfTurn(() => this.#dispatch(sinceMs));
  }

  /** Other work has had the thread from `sinceMs` until now. */
  #dispatch(sinceMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const turnMs = nowMs - sinceMs;
    const passedMs = nowMs - this.#creditedMs;
    this.#creditedMs = nowMs;
    const isBehind = nowMs < this.#behindUntilMs;
    const usual = this.#shareOf(isBehind ? BEHIND_THREAD_PERCENT : HOUSEKEEPING_THREAD_PERCENT);
    const share = this.isOutpaced ? OUTPACED_THREAD_PERCENT / 100 : usual;
    const areClientsWaiting = turnMs > EMPTY_MS && this.hasClients;
    const isYielding = this.isYielding;
    this.#serve(this.#housekeeping, passedMs * share, turnMs, !this.#isContended());
    const { urgentShare } = this;
    this.#serve(this.#urgent, passedMs * urgentShare, turnMs, !areClientsWaiting && !isYielding);
    this.#isScheduled = false;
    this.#resume(this.#urgent, urgentShare, isYielding);
    this.#resume(this.#housekeeping, share, this.#isContended());
  }

  /** Arranges the next dispatch for a class. One that `isCapped` sleeps off its debt, so that the core is free. */
  #resume(own: WorkClass, share: number, isCapped: boolean): void {
    if (own.waiting.length === 0) return;
    if (own.creditMs >= 0 || !isCapped) this.#schedule();
    else if (!this.#isScheduled && !own.hasTimer) {
      own.hasTimer = true;
      this.#clock.after(Math.min(PROBE_MS, Math.ceil(-own.creditMs / share)), () => {
        own.hasTimer = false;
        this.#schedule();
      });
    }
  }

  /** `isFree`: nothing more important wants the thread, so one slice runs even without credit. */
  #serve(own: WorkClass, earnedMs: number, turnMs: number, isFree: boolean): void {
    const stretch = own === this.#housekeeping && this.isOutpaced ? OUTPACED_STRETCH : 1;
    own.creditMs = Math.min(stretch * SLICE_MS.max, own.creditMs + earnedMs);
    if (own.creditMs < 0 && !isFree) return;
    // Beside long turns, short slices would not add up to the share.
    const sliceMs = Math.max(this.#sliceMs(), Math.min(own.creditMs, stretch * turnMs));
    const beganMs = this.#clock.monotonicMs();
    if (turnMs > SLICE_MS.withClients) own.openUntilMs = beganMs + sliceMs;
    do own.waiting.shift()?.(beganMs + sliceMs);
    while (
      own.waiting.length > 0 &&
      own.creditMs >= 0 &&
      this.#clock.monotonicMs() - beganMs < sliceMs / 2
    );
  }
}
