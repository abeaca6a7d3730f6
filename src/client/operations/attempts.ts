/**
 * Decides when a read-modify-write call may make its next request, and when it must give up
 * (docs/internals/client.md#conflicting-calls-take-turns).
 */

import {
  type ClientError,
  GyreConnectionError,
  type GyreError,
  isTimeout,
  ownError,
} from "../contract/errors.ts";
import type { CallOptions } from "../contract/types.ts";
import { unlessAborted } from "../transport/signals.ts";
import { after } from "../transport/system-world.ts";
import { SERVER_RESPONDS_MS } from "../transport/timeouts.ts";
import type { Defaults } from "./defaults.ts";
import { isOwnError } from "./own-errors.ts";
import type { Ticket, Timing } from "./turns.ts";

/** A repeat competes with other calls, so it needs this many times the expected duration of its write. */
const REPEAT_MARGIN = 2;
/** A slow read has mostly waited in some queue, which says little about the write. It reserves no more than this. */
const READ_RESERVES_MS_MAX = 2_000;
/** See `reserveMs`. */
const RESERVE_SHARE = 0.05;
const RESERVE_MS_MAX = 500;
/** A call that waits for its turn reads no more often than it would with backoff alone. */
const REREAD_MS = 1_000;

/** REQUIRES: `end` is called, however the call ends. */
export class Attempts {
  readonly leftMs: () => number;
  readonly #defaults: Defaults;
  readonly #namespace: string;
  readonly #signal: AbortSignal | undefined;
  readonly #readsPerWrite: number;
  readonly #reserveMs: number;
  /** The keys on which this call takes turns, each after its namespace. */
  readonly #contested = new Set<string>();
  /** Set while this call has a turn or waits for one. */
  #ticket: Ticket | undefined;
  #wasDismissed = false;
  /** The call has read, and has not asked to write since. */
  #isDeciding = false;
  #timing: Timing = { readMs: 0, writeMs: 0 };
  #conflicts = 0;
  /** Why the call has had to start again, as fields of a problem document. */
  #setback: GyreError["problem"] | undefined;

  /** `readsPerWrite`: how many times as long as the read the write is expected to take. */
  constructor(defaults: Defaults, options: CallOptions, readsPerWrite: number) {
    this.leftMs = defaults.pacer.countdown(options.timeoutMs);
    this.#defaults = defaults;
    this.#namespace = options.namespace ?? defaults.namespace;
    this.#signal = options.signal;
    this.#readsPerWrite = readsPerWrite;
    this.#reserveMs = reserveMs(this.leftMs());
  }

  async read<T>(send: () => Promise<T>): Promise<T> {
    const { world } = this.#defaults;
    const startMs = world.nowMs();
    const isShort = this.leftMs() < SERVER_RESPONDS_MS;
    try {
      const result = await send();
      this.#isDeciding = true;
      return result;
    } catch (error) {
      // The node has responded to this call before, and now had less time than a healthy one may need.
      const wasRushed = this.#setback && isShort && !this.#hasTime();
      const isOwn = isOwnError(error, { signal: this.#signal });
      throw wasRushed && isOwn && isLate(error)
        ? Object.assign(this.#timedOut(), { cause: error })
        : error;
    } finally {
      this.#timing = { ...this.#timing, readMs: world.nowMs() - startMs };
    }
  }

  /**
   * False if the call has had to wait for its turn, and must read again. `keys` are those that it has read and now
   * writes, on the condition that they are unchanged.
   * @throws GyreError if the write could not be answered in the time left.
   */
  async mayWrite(keys: readonly string[]): Promise<boolean> {
    const { turns } = this.#defaults;
    this.#isDeciding = false;
    const ids = keys.map((key) => this.#idOf(key));
    const taken = this.#ticket ? [] : ids.filter((id) => turns?.isTaken(id));
    for (const id of this.#contested) if (!ids.includes(id)) this.#contested.delete(id);
    for (const id of taken) this.#contested.add(id);
    if (taken.length > 0) this.#setback ??= { key: keys[ids.indexOf(taken[0] as string)] };
    if (!this.#ticket) await this.#takeTurn();
    this.#checkTime();
    return taken.length === 0;
  }

  /** The turn ends with the write. */
  async write<T>(send: () => Promise<T>): Promise<T> {
    const { world } = this.#defaults;
    const startMs = world.nowMs();
    try {
      return await send();
    } finally {
      this.#timing = { ...this.#timing, writeMs: world.nowMs() - startMs };
      this.#leave(this.#timing);
    }
  }

  /**
   * Waits until the call may read again after a conflict. `written` is the key of the conflict, unless the call only
   * reads it: such calls do not outdate each other. @throws GyreError if no time is left for another attempt.
   */
  async afterConflict(problem: GyreError["problem"], written: string | undefined): Promise<void> {
    this.#setback = problem;
    if (written !== undefined) this.#contested.add(this.#idOf(written));
    // The timeout can end the wait too, and must not leave the pause's timer behind.
    const over = new AbortController();
    const paused = this.#defaults.pacer.pause(this.#conflicts++, over.signal);
    await this.#wait(paused).finally(() => over.abort());
    await this.#takeTurn();
    this.#checkTime();
  }

  /** Before a read that only confirms a refusal. @throws GyreError if no time is left. */
  afterRefusal(problem: GyreError["problem"]): void {
    this.#setback = problem;
    if (this.leftMs() <= 0) throw this.#timedOut();
  }

  end(): void {
    // The callback has returned nothing or thrown, and may well do the same for those who wait.
    if (this.#ticket && this.#isDeciding) this.#defaults.turns?.dismiss(this.#ticket);
    this.#leave();
  }

  #idOf(key: string): string {
    return `${this.#namespace}/${this.#defaults.prefix}${key}`;
  }

  #leave(timing?: Timing): void {
    if (this.#ticket) this.#defaults.turns?.leave(this.#ticket, timing);
    this.#ticket = undefined;
  }

  /** Also returns if the call is dismissed from the queue. */
  async #takeTurn(): Promise<void> {
    const { turns, world } = this.#defaults;
    if (!turns || this.#contested.size === 0) return;
    const woken = new Promise<void>((resolve) => {
      this.#ticket = {
        keys: [...this.#contested],
        dismissFromMs: world.nowMs() + (this.#wasDismissed ? REREAD_MS : 0),
        wake: (hasTurn, timing) => {
          // This call's own requests were slowed by a crowd that now waits in the queue.
          this.#timing = timing ?? this.#timing;
          this.#wasDismissed ||= !hasTurn;
          if (!hasTurn) this.#ticket = undefined;
          resolve();
        },
      };
      turns.join(this.#ticket);
    });
    await this.#wait(woken);
  }

  /** Rejects at an abort, and at the timeout. */
  async #wait(promise: Promise<void>): Promise<void> {
    let stop = (): void => undefined;
    const waited = new Promise<void>((resolve, reject) => {
      const leftMs = Math.max(1, Math.ceil(this.leftMs()));
      stop = after(this.#defaults.world, leftMs, () => reject(this.#timedOut()));
      promise.then(resolve, reject);
    });
    await unlessAborted(waited, this.#signal).finally(stop);
  }

  #hasTime(): boolean {
    const { readMs, writeMs } = this.#timing;
    const margin = this.#setback ? REPEAT_MARGIN : 1;
    const byReadMs = Math.min(READ_RESERVES_MS_MAX, margin * this.#readsPerWrite * readMs);
    const byWriteMs = Math.min(SERVER_RESPONDS_MS, margin * writeMs);
    return this.leftMs() > Math.max(byReadMs, byWriteMs, this.#setback ? this.#reserveMs : 0);
  }

  /** A write that its timeout cuts off has an unknown outcome, whereas one that is never sent has a clear one. */
  #checkTime(): void {
    if (this.#signal?.aborted) throw this.#signal.reason;
    if (!this.#hasTime()) throw this.#timedOut();
  }

  #timedOut(): GyreError {
    const setback = this.#setback;
    const endpoint = this.#defaults.endpoints[0] as string;
    if (!setback) return tooLate(endpoint);
    return ownError(412, endpoint, {
      ...setback,
      code: "precondition_failed",
      detail: `Cannot write before the timeout: other calls keep changing ${JSON.stringify(setback["key"])}. Nothing was written`,
      contended: true,
    });
  }
}

/** The end of a timeout in which no further write begins: quick responses so far do not rule out a slower one. */
export function reserveMs(timeoutMs: number): number {
  return Math.min(RESERVE_MS_MAX, timeoutMs * RESERVE_SHARE);
}

/** The error for a write that is not sent, because the steps before it have used up the time. */
export function tooLate(endpoint: string): GyreError {
  return ownError(503, endpoint, {
    code: "quorum_not_reached",
    detail: "Cannot write before the timeout: too little of it is left. The write was not sent",
    contended: true,
  });
}

/** Whether the client, or the node on its behalf, has stopped waiting. */
function isLate(error: ClientError): boolean {
  if (error instanceof GyreConnectionError) return isTimeout(error.cause);
  return error.code === "quorum_not_reached";
}
