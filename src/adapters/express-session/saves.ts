/** Writes what a request has changed in its session, and leaves the rest as other requests have stored it. */
import { wrongType } from "../../client/contract/checks.ts";
import { fromUtf8 } from "../../client/contract/wire.ts";
import type { AtomicKeyspace, Change } from "../keyspace/atomic-keyspace.ts";
import { hostDateOf } from "../keyspace/host-time.ts";
import { type Fields, isSame, mergeFields } from "../keyspace/merge.ts";
import type { Snapshot, Stored } from "../keyspace/values.ts";

export interface SessionData {
  readonly cookie: { readonly expires?: Date | string | null | undefined };
}

/** A session as JSON has it. */
interface Parsed extends Fields {
  readonly cookie?: Cookie;
}

interface Cookie extends Fields {
  readonly expires?: string | null | undefined;
  /** The lifetime in ms, from which express-session renews `expires` at the end of each request. */
  readonly originalMaxAge?: number | null | undefined;
}

export interface Save {
  readonly id: string;
  readonly session: SessionData;
  /** The session's JSON at the time of the call. */
  readonly text: string;
  /** Its JSON when it was loaded, or last saved. Undefined if it is new. */
  readonly base: string | undefined;
  /** Its JSON at each later save whose outcome is unknown. A change since one of them must be written too. */
  readonly attempts?: readonly string[] | undefined;
  /** What the key probably holds, which spares a read. */
  readonly snapshot?: Snapshot | undefined;
}

export interface Lifetimes {
  ttlMsOf(session: SessionData): number;
  /** Whether the key expires with the cookie. */
  readonly followsCookie: boolean;
}

/** express-session computes a lifetime from two readings of the clock, so it drifts although nobody has set it. */
const DRIFT_MS_MAX = 1_000;
/**
 * A renewal is skipped if it gains less than this share of the lifetime, and less than this time. Each one makes the
 * saves that are under way start again, so a page's many requests would starve them.
 */
const SKIPPED_SHARE_MAX = 0.01;
const SKIPPED_MS_MAX = 1_000;

export class Saves {
  readonly #keys: AtomicKeyspace;
  readonly #lifetimes: Lifetimes;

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

  /** Only a new session is created. Returns false if another one is gone. */
  async save(save: Save): Promise<boolean> {
    let exists = true;
    const change = (stored: Stored | undefined): Change => {
      exists = stored !== undefined || save.base === undefined;
      if (stored !== undefined) return this.#changeOf(save, stored);
      return exists ? this.whole(save) : undefined;
    };
    await this.#keys.update(save.id, change, save.snapshot);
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

  #changeOf(save: Save, stored: Stored): Change {
    const [base, mine]: [Parsed, Parsed] = [JSON.parse(save.base ?? "{}"), JSON.parse(save.text)];
    const current = this.parse(stored);
    const now = withoutLifetime(current);
    let [before, merged] = [withoutLifetime(base), now];
    for (const text of [...(save.attempts ?? []), save.text]) {
      const after = withoutLifetime(JSON.parse(text));
      merged = mergeFields(before, after, merged);
      before = after;
    }
    const isSet = setsLifetime(base.cookie, mine.cookie, "req" in save.session);
    const isRenewed = mine.cookie?.expires !== base.cookie?.expires;
    const lifetime = isSet ? lifetimeOf(mine.cookie) : lifetimeOf(current.cookie, isRenewed);
    const next = merged.cookie ? { ...merged, cookie: { ...merged.cookie, ...lifetime } } : merged;
    const ttlMs = this.#lifetimes.ttlMsOf(likeSession(next, save.session));
    if (!isSet && isSame(merged, now)) return this.#renewal(stored, ttlMs);
    return { value: JSON.stringify(next), ttlMs };
  }

  /** Never brings the expiry forward, unless the session is over. */
  #renewal({ expires }: Stored, ttlMs: number): Change {
    if (expires === null) return Number.isFinite(ttlMs) ? { ttlMs } : undefined;
    const gainMs = Date.now() + ttlMs - this.#dateOf(expires).getTime();
    const isWorthIt = gainMs >= Math.min(SKIPPED_MS_MAX, ttlMs * SKIPPED_SHARE_MAX);
    return isWorthIt || ttlMs <= 0 ? { ttlMs } : undefined;
  }

  #dateOf(expires: number): Date {
    return hostDateOf(this.#keys.connection.client, expires);
  }
}

/** @throws TypeError for a promise in it, which JSON would turn into an empty object, and so into a truthy user. */
export function textOf(session: object): string {
  return JSON.stringify(session, (name, value) => {
    if (typeof value?.then !== "function") return value;
    throw wrongType(`the session's field ${JSON.stringify(name)}`, value, "its result: await it");
  });
}

function withoutLifetime(session: Parsed): Parsed {
  if (!session.cookie) return session;
  const { expires: _expires, originalMaxAge: _originalMaxAge, ...cookie } = session.cookie;
  return { ...session, cookie };
}

function lifetimeOf(cookie: Cookie | undefined, isRenewed = false): Cookie {
  const { expires, originalMaxAge } = cookie ?? {};
  if (!(isRenewed && expires && originalMaxAge)) return { originalMaxAge, expires };
  return { originalMaxAge, expires: new Date(Date.now() + originalMaxAge).toISOString() };
}

/** Whether the program has chosen another lifetime, as opposed to express-session renewing the old one. */
function setsLifetime(
  base: Cookie | undefined,
  mine: Cookie | undefined,
  isOfRequest: boolean,
): boolean {
  const [before, now] = [base?.originalMaxAge ?? undefined, mine?.originalMaxAge ?? undefined];
  if (before === undefined || now === undefined)
    return before !== now || (mine?.expires ?? null) !== (base?.expires ?? null);
  if (Math.abs(now - before) > DRIFT_MS_MAX || now <= 0) return true;
  // A request's cookie keeps its two fields in step. In the data from `store.get`, a program may change only one.
  if (isOfRequest || mine?.expires === base?.expires) return false;
  return !(Math.abs(Date.parse(mine?.expires ?? "") - Date.now() - now) <= DRIFT_MS_MAX);
}

/** Gives the cookie its class back, because a function as `ttl` may read `cookie.maxAge`. */
function likeSession(parsed: Parsed, { cookie: model }: SessionData): SessionData {
  if (!(parsed.cookie && model)) return parsed as SessionData;
  const { expires, ...others } = parsed.cookie;
  const cookie = Object.create(Object.getPrototypeOf(model));
  return {
    ...parsed,
    cookie: Object.assign(cookie, { expires: expires && new Date(expires) }, others),
  };
}
