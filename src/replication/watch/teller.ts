/** Reads changed keys, and queues their states for watchers (rules 7 to 10 of docs/internals/watch.md). */
import type { Key } from "../../core/base/key.ts";
import { Semaphore } from "../../core/base/semaphore.ts";
import { RecentMap } from "../atomic/recent-map.ts";
import type { Audience } from "./audience.ts";
import type { HubParts } from "./hub-parts.ts";
import { isCovered, isSameState, type KeyState } from "./key-state.ts";
import { type Parcel, parcelOf } from "./outbox.ts";
import type { NamedKey } from "./pass.ts";

/** Enough to hide the round trips between regions, and few enough to leave the peer lanes to requests. */
const READS_AT_ONCE = 128;

export interface Listener {
  /** The audience's `arrivals` once it had arrived. */
  readonly arrival: number;
  readonly withValues: boolean;
  readonly isFull: boolean;
  /** Without a parcel, only the next expiry is news. */
  tell(parcel: Parcel | null, state: KeyState): void;
  /** It has missed a state. */
  fallBehind(): void;
}

interface Wish {
  readonly heads: NamedKey["heads"];
  /** Null for all who watch the key. */
  readonly listener: Listener | null;
  readonly done: (isTold: boolean) => void;
}

export class Teller {
  readonly #hub: HubParts;
  readonly #audience: Pick<Audience<Listener>, "arrivals" | "of">;
  readonly #reads = new Semaphore(READS_AT_ONCE);
  /** By the keys that are being read: the wishes for the next read. */
  readonly #waiting = new Map<string, Wish[]>();
  #told: RecentMap<KeyState>;

  constructor(hub: HubParts, audience: Pick<Audience<Listener>, "arrivals" | "of">) {
    this.#hub = hub;
    this.#audience = audience;
    this.#told = new RecentMap(hub.limits.toldKeys);
  }

  /** Resolves when the key's state is queued, for one listener or for all (null). False if the read has failed. */
  tell({ key, heads }: NamedKey, listener: Listener | null): Promise<boolean> {
    return new Promise((done) => {
      const wish = { heads, listener, done };
      const waiting = this.#waiting.get(key.id);
      // Rule 7: two reads of a key could end in the wrong order.
      if (waiting !== undefined) waiting.push(wish);
      else void this.#serve(key, [wish]);
    });
  }

  forget(): void {
    this.#told = new RecentMap(this.#hub.limits.toldKeys);
  }

  async #serve(key: Key, waiting: Wish[]): Promise<void> {
    this.#waiting.set(key.id, waiting);
    while (waiting.length > 0) {
      const rank = waiting.some(({ listener }) => listener === null) ? 0 : 1;
      await this.#reads.take(() => this.#fulfil(key, waiting.splice(0)), rank);
    }
    this.#waiting.delete(key.id);
  }

  async #fulfil(key: Key, wishes: readonly Wish[]): Promise<void> {
    const told = this.#told.get(key.id);
    const open: Wish[] = [];
    for (const wish of wishes) {
      // Rule 8. A watcher that has arrived since gets the state from its own pass.
      const isOld = told !== undefined && wish.heads.every((head) => isCovered(told, head));
      if (wish.listener === null && isOld) wish.done(true);
      else open.push(wish);
    }
    let isTold = false;
    try {
      isTold = open.length === 0 || (await this.#read(key, open));
    } catch (error) {
      this.#hub.report(error);
    }
    for (const { done } of open) done(isTold);
  }

  async #read(key: Key, wishes: readonly Wish[]): Promise<boolean> {
    const { sources, counts, conflictOf } = this.#hub;
    const namespace = this.#hub.owners().layout.namespaceById(key.namespace);
    const askers = new Set(wishes.flatMap(({ listener }) => listener ?? []));
    const isForAll = wishes.some(({ listener }) => listener === null);
    const listeners = isForAll ? this.#audience.of(key) : [...askers];
    // Widened ranges also name keys that nobody watches.
    if (listeners.length === 0 || namespace === undefined) return true;
    const { arrivals } = this.#audience;
    counts.reads++;
    const state = await sources.confirm({
      key,
      namespace,
      conflict: conflictOf(namespace.id),
      named: wishes.flatMap(({ heads }) => heads.filter((head) => head !== null)),
      withValue: listeners.some(({ withValues }) => withValues),
    });
    if (state === null) {
      counts.failedReads++;
      return false;
    }
    const parcelFor = parcelsOf(key, state);
    for (const asker of askers) asker.tell(parcelFor(asker), state);
    if (!isForAll) return true;
    const told = this.#told.get(key.id);
    const isRepeat = told !== undefined && isSameState(told, state);
    this.#told.set(key.id, withoutValue(state));
    for (const listener of this.#audience.of(key)) {
      if (askers.has(listener)) continue;
      // Rule 9: a newcomer may have seen a newer state at another node while this read ran.
      if (listener.arrival > arrivals) listener.fallBehind();
      else if (isRepeat) listener.tell(null, state);
      else if (listener.isFull) this.#overflow(listener);
      else listener.tell(parcelFor(listener), state);
    }
    return true;
  }

  /** Rule 10: the watcher keeps its position instead of the event. */
  #overflow(listener: Listener): void {
    this.#hub.counts.overflows++;
    listener.fallBehind();
  }
}

/** All listeners share one of two parcels: with the value, and without. */
function parcelsOf(key: Key, state: KeyState): (listener: Listener) => Parcel {
  const parcel = ({ shown, isExpired, revision }: KeyState): Parcel => {
    // A value is held as bytes and in base64.
    const bytes = key.bytes.length + (shown?.metadata.length ?? 0) + (shown?.value?.length ?? 0);
    return parcelOf({ kind: "key", key: key.text, shown, isExpired, revision }, 2 * bytes);
  };
  const whole = parcel(state);
  const bare = state.shown?.value ? parcel(withoutValue(state)) : whole;
  return ({ withValues }) => (withValues ? whole : bare);
}

function withoutValue(state: KeyState): KeyState {
  return state.shown === null ? state : { ...state, shown: { ...state.shown, value: null } };
}
