/**
 * Decides which rows from the hub's polls may stand in for responses to a confirmed read (rule 20 of
 * docs/internals/watch.md). Such a read counts as begun when the poll was sent, and obeys rules 7 and 9 from then on.
 */
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { HeldRow } from "./confirm-message.ts";
import type { HubParts } from "./hub-parts.ts";

/** Keys that share a slot only cause a read that was not needed. */
const SLOTS = 4096;

/** The state of the hub when a poll was sent. */
export interface PollStart {
  readonly layout: ActiveLayout;
  readonly arrivals: number;
  readonly results: number;
}

export interface PolledRow {
  readonly source: NodeId;
  readonly row: HeldRow;
  readonly start: PollStart;
}

export class PolledRows {
  readonly #hub: Pick<HubParts, "owners">;
  readonly #subscriptions: { readonly arrivals: number };
  /** By the hash of a key: the number of its last result. */
  readonly #lastResult = new Map<number, number>();
  /** The same, for the results that may have gone to every watcher of the key. */
  readonly #lastShared = new Map<number, number>();
  #results = 0;

  constructor(hub: Pick<HubParts, "owners">, subscriptions: { readonly arrivals: number }) {
    this.#hub = hub;
    this.#subscriptions = subscriptions;
  }

  /** Call before a poll is sent. */
  start(): PollStart {
    const { layout } = this.#hub.owners();
    return { layout, arrivals: this.#subscriptions.arrivals, results: this.#results };
  }

  /** Call before a state of the key is queued for any watcher. */
  noteResult(key: Key): void {
    this.#lastResult.set(key.hash.lo % SLOTS, ++this.#results);
  }

  /** Call after `noteResult` if the state is also for watchers that have not asked for it. */
  noteShared(key: Key): void {
    this.#lastShared.set(key.hash.lo % SLOTS, this.#results);
  }

  /**
   * Rule 30: whether a row that a watcher's own pass has asked for at `start` is no older than any state that this
   * watcher has. What other passes were told since then has not reached it.
   */
  isCurrentForPass(key: Key, start: PollStart): boolean {
    if ((this.#lastShared.get(key.hash.lo % SLOTS) ?? 0) > start.results) return false;
    return start.layout === this.#hub.owners().layout;
  }

  /** The rows by their sources, or none unless all are usable. The result holds only until the next `await`. */
  usable(key: Key, rows: readonly (PolledRow | null)[]): ReadonlyMap<NodeId, HeldRow> {
    const usable = new Map<NodeId, HeldRow>();
    for (const polled of rows) {
      if (polled === null || !this.#isCurrent(key, polled.start)) return new Map();
      usable.set(polled.source, polled.row);
    }
    return usable;
  }

  /** The rows are usable, but are not yet from a majority of the owners. */
  areTooFew(key: Key, rows: readonly (PolledRow | null)[]): boolean {
    const usable = [...this.usable(key, rows).values()];
    return usable.some(({ generations }) => usable.length < majorityOf(generations.length));
  }

  #isCurrent(key: Key, { layout, arrivals, results }: PollStart): boolean {
    // A watcher may have a newer state: from another read at this node, or from the node that it came from.
    if ((this.#lastResult.get(key.hash.lo % SLOTS) ?? 0) > results) return false;
    if (this.#subscriptions.arrivals > arrivals) return false;
    // A row counts among the owners of its own layout, and lists their generations in that order.
    return this.#hub.owners().layout === layout;
  }
}
