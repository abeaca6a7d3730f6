/**
 * Lets the callers of one process or isolate share a load. In a Worker the state is plain data that each caller polls
 * with timers of its own: a request must not await another's promise, and its code can stop without notice.
 */
import type { Link } from "../transport/request.ts";
import { sharedWith } from "../transport/scope.ts";
import { onAbort, unlessAborted } from "../transport/signals.ts";
import { after } from "../transport/system-world.ts";

/** A load may hang. After this long one of those who wait starts another, and the first to end serves them all. */
export const LOAD_PATIENCE_MS = 10_000;
/** In a Worker, a load counts as cancelled once its request has not run a timer for this long. */
export const HEARTBEAT_LAPSE_MS = 2_000;
const HEARTBEAT_MS = 500;
const POLL_MS = 10;
/** A cancelled request of a Worker leaves its entry behind. Beyond this, the oldest entry is forgotten. */
const KEYS_MAX = 10_000;

/** JSON, or undefined for a load that has returned undefined. */
export type Text = string | undefined;

/** It calls `beforeLoad` just before the application's function, which restarts the others' patience. */
type Fill = (beforeLoad: () => void) => Promise<Text>;

interface Load {
  /** From then on, the next caller takes over. */
  dueMs: number;
  outcome?: { readonly text: Text } | { readonly error: unknown };
  /** How many loads of the key had ended before this one. */
  endedAfter: number;
  /** Empty in a Worker. */
  readonly wakers: Set<() => void>;
}

interface Entry {
  callers: number;
  ended: number;
  /** By the version of the key that their callers have found. */
  readonly loads: Map<string, Load>;
}

const entriesOf = sharedWith<Map<string, Entry>>("loads");

/** One call's part in the loads of its key. It begins before the call's get, and `leave` must end it. */
export class SharedLoads {
  readonly #world: Link["world"];
  readonly #isWorker: boolean;
  readonly #signal: AbortSignal | undefined;
  readonly #entry: Entry;
  readonly #endedBefore: number;
  readonly leave: () => void;

  /** Only callers with the same `id` share a load. */
  constructor({ scope, world }: Link, isWorker: boolean, id: string, signal?: AbortSignal) {
    const entries = entriesOf(scope, "", () => new Map());
    const entry = entries.getOrInsertComputed(id, () => ({
      callers: 0,
      ended: 0,
      loads: new Map(),
    }));
    if (entries.size > KEYS_MAX) entries.delete(entries.keys().next().value as string);
    entry.callers++;
    this.#world = world;
    this.#isWorker = isWorker;
    this.#signal = signal;
    this.#entry = entry;
    this.#endedBefore = entry.ended;
    this.leave = () => {
      if (--entry.callers === 0 && entries.get(id) === entry) entries.delete(id);
    };
  }

  /**
   * The result of `fill`, or that of another caller who has found the same `version` of the key. A caller who comes
   * after a delete finds another version, and so never gets what was loaded before it.
   */
  async share(version: string, fill: Fill): Promise<Text> {
    const load = this.#loadOf(version);
    while (!load.outcome) {
      this.#signal?.throwIfAborted();
      const leftMs = load.dueMs - this.#world.nowMs();
      // The load goes on for the others if this caller aborts.
      if (leftMs <= 0) return await unlessAborted(this.#lead(load, fill), this.#signal);
      await this.#wait(load, leftMs);
    }
    if ("error" in load.outcome) throw load.outcome.error;
    return load.outcome.text;
  }

  #loadOf(version: string): Load {
    const { loads } = this.#entry;
    const known = loads.get(version);
    // A load that has ended during this caller's get still serves it.
    if (known && known.endedAfter >= this.#endedBefore) return known;
    for (const [other, { outcome }] of loads) if (outcome) loads.delete(other);
    const load: Load = { dueMs: -Infinity, endedAfter: Infinity, wakers: new Set() };
    loads.set(version, load);
    return load;
  }

  async #wait({ wakers }: Load, leftMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = (): void => resolve();
    const stopTimer = after(this.#world, this.#isWorker ? POLL_MS : leftMs, wake);
    const stopSignal = onAbort(this.#signal, wake);
    if (!this.#isWorker) wakers.add(wake);
    await promise;
    stopTimer();
    stopSignal();
    wakers.delete(wake);
  }

  async #lead(load: Load, fill: Fill): Promise<Text> {
    let release = this.#hold(load);
    let outcome: Load["outcome"];
    try {
      const text = await fill(() => {
        this.#signal?.throwIfAborted();
        release();
        release = this.#hold(load);
      });
      outcome = { text };
      return text;
    } catch (error) {
      // The function may use its caller's signal. That abort is no failure of the others, so one of them takes over.
      if (this.#signal?.aborted) load.dueMs = -Infinity;
      else outcome = { error };
      throw error;
    } finally {
      release();
      if (outcome && !load.outcome)
        Object.assign(load, { outcome, endedAfter: this.#entry.ended++ });
      for (const wake of load.wakers) wake();
    }
  }

  /** Keeps the others waiting, for at most LOAD_PATIENCE_MS. The result stops the heartbeat. */
  #hold(load: Load): () => void {
    const world = this.#world;
    const endMs = world.nowMs() + LOAD_PATIENCE_MS;
    let stop = (): void => undefined;
    const beat = (): void => {
      const dueMs = this.#isWorker ? Math.min(endMs, world.nowMs() + HEARTBEAT_LAPSE_MS) : endMs;
      load.dueMs = Math.max(load.dueMs, dueMs);
      if (dueMs < endMs) stop = after(world, HEARTBEAT_MS, beat);
    };
    beat();
    return () => stop();
  }
}
