/** Reads changed keys, and queues their states for watchers (rules 7 to 10 and 20 of docs/internals/watch.md). */
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { RecentMap } from "../../core/collections/recent-map.ts";
import { Semaphore } from "../../core/collections/semaphore.ts";
import type { HubParts } from "./hub-parts.ts";
import { isCovered, isSameState, type KeyState } from "./key-state.ts";
import { type SharedEvent, sharedEvent } from "./outbox.ts";
import { pagedRecord } from "./paged-rows.ts";
import type { NamedKey } from "./pass.ts";
import { type PolledRow, PolledRows, type PollStart } from "./polled-rows.ts";
import type { Subscriptions } from "./subscriptions.ts";

/** Enough to hide the round trips between regions, and few enough to leave the peer queues to requests. */
const READS_AT_ONCE = 128;
/** How long a polled row waits for those of the other owners: about the spread of their commits. */
const GATHER_MS = 5;

export interface Listener {
  /** The subscriptions' `arrivals` once it had arrived. */
  readonly arrival: number;
  readonly withValues: boolean;
  readonly isFull: boolean;
  /** Without an event, only the next expiry is news. */
  deliver(shared: SharedEvent | null, state: KeyState, key: Key, isAsked?: boolean): void;
  /** It has missed a state. */
  fallBehind(): void;
}

interface ReadRequest {
  readonly heads: NamedKey["heads"];
  /** Null for all who watch the key. */
  readonly listener: Listener | null;
  readonly polled: PolledRow | null;
  readonly done: (isDelivered: boolean) => void;
}

/** What waits for the next read of a key. */
interface Queue {
  readonly requests: ReadRequest[];
  onRequest: (() => void) | null;
}

export class Dispatcher {
  readonly polledRows: PolledRows;
  readonly #hub: HubParts;
  readonly #subscriptions: Pick<Subscriptions<Listener>, "arrivals" | "of">;
  readonly #reads = new Semaphore(READS_AT_ONCE);
  /** By the keys that are being read. */
  readonly #queues = new Map<string, Queue>();
  /** With the `step` of the owners under which each read began. */
  #delivered: RecentMap<{ readonly state: KeyState; readonly step: number }>;

  constructor(hub: HubParts, subscriptions: Pick<Subscriptions<Listener>, "arrivals" | "of">) {
    this.#hub = hub;
    this.#subscriptions = subscriptions;
    this.polledRows = new PolledRows(hub, subscriptions);
    this.#delivered = new RecentMap(hub.limits.deliveredKeys);
  }

  /** Resolves when the key's state is queued, for one listener or for all (null). False if the read has failed. */
  dispatch(
    { key, heads }: NamedKey,
    listener: Listener | null,
    polled: PolledRow | null = null,
  ): Promise<boolean> {
    return new Promise((done) => {
      const request = { heads, listener, polled, done };
      const queue = this.#queues.get(key.id);
      // Rule 7: two reads of a key could end in the wrong order.
      if (queue === undefined) void this.#serve(key, { requests: [request], onRequest: null });
      else {
        queue.requests.push(request);
        queue.onRequest?.();
      }
    });
  }

  /**
   * Rule 30: queues the key's state from the rows of the listener's own page, which was asked for at `start`. False if
   * the key needs a read.
   */
  tell(
    named: NamedKey,
    listener: Listener,
    vouchers: ReadonlySet<NodeId>,
    start: PollStart,
  ): boolean {
    const { key } = named;
    // A read that is running may yet bring the listener an older state.
    if (vouchers.size === 0 || this.#queues.has(key.id)) return false;
    if (!this.polledRows.isCurrentForPass(key, start)) return false;
    const { r, sources, conflictOf } = this.#hub;
    const { withValues } = listener;
    const record = pagedRecord(r.env.hasher, start.layout, named, vouchers, withValues);
    const namespace = start.layout.namespaceById(key.namespace);
    if (record === null || namespace === undefined) return false;
    const terms = { namespace, conflict: conflictOf(namespace.id), withValue: withValues };
    const state = sources.stateOf(terms, record);
    // Polled rows from before now may be older.
    this.polledRows.noteResult(named.key);
    listener.deliver(eventOf(key, state), state, key, true);
    return true;
  }

  /** Rule 24: counts as a result of the key. False while it is being read, which may yield an older state. */
  omit(dead: Key): boolean {
    this.polledRows.noteResult(dead);
    return !this.#queues.has(dead.id);
  }

  forget(): void {
    this.#delivered = new RecentMap(this.#hub.limits.deliveredKeys);
  }

  async #serve(key: Key, queue: Queue): Promise<void> {
    this.#queues.set(key.id, queue);
    while (this.#hasNews(key, queue)) {
      if (this.#expectsRows(key, queue)) await this.#gather(key, queue);
      const rank = queue.requests.some(({ listener }) => listener === null) ? 0 : 1;
      await this.#reads.take(() => this.#fulfil(key, queue.requests.splice(0)), rank);
    }
    this.#queues.delete(key.id);
  }

  /** Rule 8: ends the requests for what was delivered. A watcher that has arrived since gets that from its own pass. */
  #hasNews(key: Key, queue: Queue): boolean {
    const last = this.#lastDelivered(key, this.#hub.owners().step);
    for (const request of queue.requests.splice(0)) {
      const isOld = last !== undefined && request.heads.every((head) => isCovered(last, head));
      if (request.listener === null && isOld) request.done(true);
      else queue.requests.push(request);
    }
    return queue.requests.length > 0;
  }

  /** A state may be lost with its owners. It is news again if a hint or a backup brings it to the next ones. */
  #lastDelivered(key: Key, step: number): KeyState | undefined {
    const last = this.#delivered.get(key.id);
    return last?.step === step ? last.state : undefined;
  }

  #expectsRows(key: Key, { requests }: Queue): boolean {
    return this.polledRows.areTooFew(key, rowsOf(requests));
  }

  /** Rule 20: the other owners usually name a write at about the same time, and their rows save the round trip. */
  #gather(key: Key, queue: Queue): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        queue.onRequest = null;
        resolve();
      };
      const timer = this.#hub.clock.after(GATHER_MS, end);
      queue.onRequest = () => {
        if (!this.#hasNews(key, queue) || !this.#expectsRows(key, queue)) end();
      };
    });
  }

  async #fulfil(key: Key, requests: readonly ReadRequest[]): Promise<void> {
    const isDelivered = await this.#read(key, requests).catch(this.#hub.report);
    for (const { done } of requests) done(isDelivered === true);
  }

  async #read(key: Key, requests: readonly ReadRequest[]): Promise<boolean> {
    const { sources, counts, conflictOf } = this.#hub;
    const { layout, step } = this.#hub.owners();
    const namespace = layout.namespaceById(key.namespace);
    const askers = new Set(requests.flatMap(({ listener }) => listener ?? []));
    const isForAll = requests.some(({ listener }) => listener === null);
    const listeners = isForAll ? this.#subscriptions.of(key) : [...askers];
    // Widened ranges also name keys that nobody watches.
    if (listeners.length === 0 || namespace === undefined) return true;
    const { arrivals } = this.#subscriptions;
    counts.reads++;
    const state = await sources.confirm({
      key,
      namespace,
      conflict: conflictOf(namespace.id),
      named: requests.flatMap(({ heads }) => heads.filter((head) => head !== null)),
      polled: this.polledRows.usable(key, rowsOf(requests)),
      withValue: listeners.some(({ withValues }) => withValues),
    });
    // A forced layout has reset the watchers, and the state may have been lost with its owners.
    const isForced = this.#hub.owners().layout.document.generation !== layout.document.generation;
    if (state === null || isForced) {
      counts.failedReads++;
      return false;
    }
    this.polledRows.noteResult(key);
    const eventFor = sharedEventsOf(key, state);
    for (const asker of askers) asker.deliver(eventFor(asker), state, key, true);
    if (!isForAll) return true;
    this.polledRows.noteShared(key);
    const last = this.#lastDelivered(key, step);
    const isRepeat = last !== undefined && isSameState(last, state);
    this.#delivered.set(key.id, { state: withoutValue(state), step });
    for (const listener of this.#subscriptions.of(key)) {
      if (askers.has(listener)) continue;
      // Rule 9: a newcomer may have seen a newer state at another node while this read ran.
      if (listener.arrival > arrivals) listener.fallBehind();
      else if (isRepeat) listener.deliver(null, state, key);
      else if (listener.isFull) this.#overflow(listener);
      else listener.deliver(eventFor(listener), state, key);
    }
    return true;
  }

  /** Rule 10: the watcher keeps its position instead of the event. */
  #overflow(listener: Listener): void {
    this.#hub.counts.overflows++;
    listener.fallBehind();
  }
}

function rowsOf(requests: readonly ReadRequest[]): (PolledRow | null)[] {
  return requests.map(({ polled }) => polled);
}

/** All listeners share one of two events: with the value, and without. */
function sharedEventsOf(key: Key, state: KeyState): (listener: Listener) => SharedEvent {
  const whole = eventOf(key, state);
  const bare = state.shown?.value ? eventOf(key, withoutValue(state)) : whole;
  return ({ withValues }) => (withValues ? whole : bare);
}

function eventOf(key: Key, { shown, isExpired, revision }: KeyState): SharedEvent {
  // A value is held as bytes and in base64.
  const bytes = key.bytes.length + (shown?.metadata.length ?? 0) + (shown?.value?.length ?? 0);
  return sharedEvent({ kind: "key", key: key.text, shown, isExpired, revision }, 2 * bytes);
}

function withoutValue(state: KeyState): KeyState {
  return state.shown === null ? state : { ...state, shown: { ...state.shown, value: null } };
}
