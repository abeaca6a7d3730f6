/** Writes what a request has changed in its session, and leaves the rest as other requests have stored it. */
import { fromUtf8 } from "../../client/contract/wire.ts";
import type { AtomicKeyspace, Change } from "../keyspace/atomic-keyspace.ts";
import { ignore } from "../keyspace/failures.ts";
import { hostDateOf } from "../keyspace/host-time.ts";
import { isSame } from "../keyspace/merge.ts";
import { MISSING, type Snapshot, type Stored } from "../keyspace/values.ts";
import {
  apply,
  type Edit,
  likeSession,
  type Parsed,
  type SessionData,
  withoutLifetime,
} from "./edits.ts";

export interface Save extends Edit {
  readonly id: string;
  /** What the key probably holds, which spares a read. */
  readonly snapshot?: Snapshot | undefined;
}

interface Queued {
  joinable?: Save[];
  readonly exists: Promise<boolean>;
}

export interface Lifetimes {
  ttlMsOf(session: SessionData): number;
  /** Whether the key expires with the cookie. */
  readonly followsCookie: boolean;
}

/**
 * A renewal is skipped if it gains less than this share of the lifetime. Each one is a write, and makes the saves that
 * are under way start again.
 */
const SKIPPED_SHARE_MAX = 0.01;

export class Saves {
  readonly #keys: AtomicKeyspace;
  readonly #lifetimes: Lifetimes;
  /** By id, the last write that is under way or waits for one. Saves can join it until it begins. */
  readonly #queued = new Map<string, Queued>();

  constructor(keys: AtomicKeyspace, lifetimes: Lifetimes) {
    this.#keys = keys;
    this.#lifetimes = lifetimes;
  }

  parse(stored: Stored): Parsed {
    const session = JSON.parse(fromUtf8(stored.bytes));
    // A touch renews only the key. With the cookie's old expiry, `req.session.save()` would end a live session.
    if (this.#lifetimes.followsCookie && session.cookie?.expires && stored.expires !== null)
      session.cookie.expires = this.#dateOf(stored.expires).toISOString();
    return session;
  }

  /** Merges too, because an application's own `genid` may give two requests the same new id. */
  async create(save: Save): Promise<void> {
    const change = (stored: Stored | undefined): Change =>
      stored ? this.#changeOf([save], stored) : this.whole(save);
    await this.#keys.update(save.id, change, MISSING);
  }

  /**
   * Returns false if the session is gone. Saves that arrive during a write share the next one. Each on its own would
   * take a round of compare-and-swap, and the last of a page's many requests would time out.
   */
  save(save: Save): Promise<boolean> {
    const { id } = save;
    const before = this.#queued.get(id);
    if (before?.joinable) {
      before.joinable.push(save);
      return before.exists;
    }
    const saves = [save];
    const write = async (): Promise<boolean> => {
      await before?.exists.catch(ignore);
      delete queued.joinable;
      try {
        return await this.#write(id, saves, before || saves.length > 1 ? undefined : save.snapshot);
      } finally {
        if (this.#queued.get(id) === queued) this.#queued.delete(id);
      }
    };
    const queued: Queued = { joinable: saves, exists: write() };
    this.#queued.set(id, queued);
    return queued.exists;
  }

  async #write(id: string, saves: readonly Save[], known: Snapshot | undefined): Promise<boolean> {
    let exists = true;
    const change = (stored: Stored | undefined): Change => {
      exists = stored !== undefined;
      return stored && this.#changeOf(saves, stored);
    };
    await this.#keys.update(id, change, known);
    return exists;
  }

  /** The write that replaces all that is stored. */
  whole({ session, text }: Save): { readonly value: string; readonly ttlMs: number } {
    return { value: text, ttlMs: this.#lifetimes.ttlMsOf(session) };
  }

  /** For a session that was not loaded from here, so that its changes are unknown. */
  async renew(id: string, session: SessionData): Promise<void> {
    const ttlMs = this.#lifetimes.ttlMsOf(session);
    await this.#keys.update(id, (stored) => stored && this.#renewal(stored, ttlMs));
  }

  #changeOf(saves: readonly Save[], stored: Stored): Change {
    const current = this.parse(stored);
    let [next, isSet] = [current, false];
    for (const save of saves) {
      const applied = apply(save, next);
      next = applied.session;
      isSet ||= applied.setsLifetime;
    }
    const ttlMs = this.#lifetimes.ttlMsOf(likeSession(next, saves[0]?.session.cookie));
    if (!isSet && isSame(withoutLifetime(next), withoutLifetime(current)))
      return this.#renewal(stored, ttlMs);
    return { value: JSON.stringify(next), ttlMs };
  }

  /** Never brings the expiry forward, unless the session is over. */
  #renewal({ expires }: Stored, ttlMs: number): Change {
    if (expires === null) return Number.isFinite(ttlMs) ? { ttlMs } : undefined;
    const gainMs = Date.now() + ttlMs - this.#dateOf(expires).getTime();
    const isWorthIt = gainMs >= ttlMs * SKIPPED_SHARE_MAX;
    return isWorthIt || ttlMs <= 0 ? { ttlMs } : undefined;
  }

  #dateOf(expires: number): Date {
    return hostDateOf(this.#keys.connection.client, expires);
  }
}
