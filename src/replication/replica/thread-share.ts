import type { Membership } from "../../cluster/members/membership.ts";
import {
  BUSY_SLICE_MS,
  BUSY_SLICE_ROWS,
  BUSY_SLICE_ROWS_MIN,
  BUSY_THREAD_PERCENT_MAX,
  BUSY_THREAD_PERCENT_MIN,
  BUSY_VALUE_BYTES_PER_SECOND,
  COPYING_THREAD_PERCENT_MIN,
  IDLE_AFTER_MS,
  IDLE_SLICE_ROWS,
} from "../../core/base/limits.ts";
import type { Clock } from "../../env/clock.ts";
import { nextTurn, sleep } from "../../env/worker.ts";
import type { Counters } from "./counters.ts";
import { Throttle } from "./throttle.ts";

/** The most that one slice is charged. On an overloaded machine the work must slow down, yet finish. */
const SLICE_MS_MAX = 10;
/** A wake-up later than this was queued for the thread or for a processor, as client requests then are too. */
const LATE_MS = 4;
/** Factors on the share after a late and a punctual wake-up. They cancel out when one in forty is late. */
const SLOWER = 0.82;
const FASTER = 1.005;
const SHARE_MAX = BUSY_THREAD_PERCENT_MAX / 100;
/** Requests that are first seen after a long time may be old. This long shows whether more follow. */
const PROBE_MS = 100;

/** What the scheduler needs to know about the rebalance round. Both are false if there is none. */
export interface RoundState {
  isCopying(): boolean;
  hasClientsElsewhere(): boolean;
}

export function roundState(cluster: Pick<Membership, "self" | "layout" | "members">): RoundState {
  const phase = () => cluster.layout()?.document.change?.round?.phase;
  return {
    isCopying: () => phase() === "copying",
    hasClientsElsewhere: () =>
      phase() !== undefined &&
      cluster
        .members()
        .some(({ id, report }) => id !== cluster.self && report?.process?.hasClients === true),
  };
}

/** Handles up to `rows` rows. If it can stop early, it asks `isOver` once after each row. */
type Slice<Result> = (rows: number, isOver: () => boolean) => Result | Promise<Result>;

/**
 * Schedules all bulk transfers of a node on the thread that also serves clients, one slice at a time. Without clients,
 * large slices follow each other at once. With clients, slices are small, because a request waits for the one that is
 * running, and a pause follows each. The pauses grow while timers fire late, which shows that requests queue too.
 *
 * A new owner only looks idle: requests may reach it at any moment. So during a rebalance round slices are small while
 * any member has clients. Only a node's own clients cause pauses.
 */
export class ThreadShare {
  /** Large values are transferred outside of slices, so a rate limit protects clients instead. */
  readonly largeValues: Throttle;
  readonly #clock: Clock;
  readonly #counters: Counters;
  readonly #round: RoundState;
  #queue: Promise<unknown> = Promise.resolve();
  #share = SHARE_MAX;
  #urgency = 1;
  /** The pause that earlier slices have earned. */
  #owedMs = 0;
  #endedMs = 0;
  #requests = 0;
  #countedMs = Number.NEGATIVE_INFINITY;
  #idleFromMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, counters: Counters, round: RoundState) {
    this.#clock = clock;
    this.#counters = counters;
    this.#round = round;
    this.largeValues = new Throttle(clock, BUSY_VALUE_BYTES_PER_SECOND, () => this.isIdle);
  }

  /** True if this node has lately served no client, as a coordinator or as a replica. */
  get isIdle(): boolean {
    const { gets, puts, lists, replicaReads, replicaWrites } = this.#counters;
    const requests = gets + puts + lists + replicaReads + replicaWrites;
    const nowMs = this.#clock.monotonicMs();
    if (requests !== this.#requests) {
      const areRecent = nowMs - this.#countedMs < IDLE_AFTER_MS;
      this.#idleFromMs = nowMs + (areRecent ? IDLE_AFTER_MS : PROBE_MS);
    }
    this.#requests = requests;
    this.#countedMs = nowMs;
    return nowMs >= this.#idleFromMs;
  }

  /** The share of the thread that slices get while there are clients, from 0 to 1. */
  get share(): number {
    const percentMin = this.#round.isCopying()
      ? COPYING_THREAD_PERCENT_MIN
      : BUSY_THREAD_PERCENT_MIN;
    return Math.min(SHARE_MAX, Math.max(this.#share, (this.#urgency * percentMin) / 100));
  }

  /** Multiplies the share that remains however much requests queue. A factor below 1 counts as 1. */
  setUrgency(factor: number): void {
    this.#urgency = Math.max(1, factor);
  }

  /**
   * Runs one slice when its turn has come. The slice may wait for its commit.
   * REQUIRES: it waits neither for a peer nor for another slice, since all other transfers queue behind it.
   */
  run<Result>(slice: Slice<Result>): Promise<Result> {
    const result = this.#queue.then(() => this.#runNext(slice));
    this.#queue = result.catch(() => undefined);
    return result;
  }

  /** Passes all items to `act`, one slice at a time. `from` is the index of the slice's first item. */
  async inSlices<Item>(
    items: readonly Item[],
    act: (slice: readonly Item[], from: number) => void | Promise<void>,
  ): Promise<void> {
    let at = 0;
    while (at < items.length) {
      await this.run((rows) => {
        const from = at;
        at += rows;
        return act(items.slice(from, at), from);
      });
    }
  }

  /**
   * Like `inSlices`, but a small slice also ends when its time is up. `taken` counts the items of all slices so far.
   * REQUIRES: `act` iterates over the whole slice before it waits for anything.
   */
  async inTimedSlices<Item>(
    items: readonly Item[],
    act: (slice: Iterable<Item>, taken: () => number) => void | Promise<void>,
  ): Promise<void> {
    let at = 0;
    function* next(rows: number, isOver: () => boolean): Generator<Item> {
      for (const item of items.slice(at, at + rows)) {
        at++;
        yield item;
        if (isOver()) return;
      }
    }
    while (at < items.length) await this.run((rows, isOver) => act(next(rows, isOver), () => at));
  }

  async #runNext<Result>(slice: Slice<Result>): Promise<Result> {
    const { isIdle } = this;
    if (isIdle) this.#owedMs = 0;
    else await this.#pause();
    const isSmall = !isIdle || this.#round.hasClientsElsewhere();
    const beganMs = this.#clock.monotonicMs();
    let handled = 0;
    const isOver = (): boolean =>
      isSmall &&
      ++handled >= BUSY_SLICE_ROWS_MIN &&
      this.#clock.monotonicMs() - beganMs >= BUSY_SLICE_MS;
    const running = (async () =>
      await slice(isSmall ? BUSY_SLICE_ROWS : IDLE_SLICE_ROWS, isOver))();
    await Promise.allSettled([running, this.#charge(beganMs)]);
    return await running;
  }

  /**
   * Charges the rest of the turn, which includes the commit. A slice's wait for the fsync leaves the thread free, so
   * it counts towards the pause. Ending the turn also lets requests in, however short the pause is.
   */
  async #charge(beganMs: number): Promise<void> {
    await nextTurn(this.#clock);
    this.#endedMs = this.#clock.monotonicMs();
    this.#owedMs += Math.min(SLICE_MS_MAX, this.#endedMs - beganMs) * (1 / this.share - 1);
  }

  async #pause(): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    this.#owedMs = Math.max(0, this.#owedMs - (nowMs - this.#endedMs));
    // A timer takes at least 1 ms, so a shorter pause carries over.
    if (this.#owedMs < 1) return;
    const pauseMs = this.#owedMs;
    this.#owedMs = 0;
    await sleep(this.#clock, pauseMs);
    const isLate = this.#clock.monotonicMs() - nowMs - pauseMs > LATE_MS;
    this.#share = this.share * (isLate ? SLOWER : FASTER);
  }
}
