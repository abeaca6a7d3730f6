/** Finds what a request has changed in its session and in its cookie's lifetime, and repeats that on the stored one. */
import { wrongType } from "../../client/contract/checks.ts";
import { type Fields, mergeFields } from "../keyspace/merge.ts";

export interface SessionData {
  readonly cookie: { readonly expires?: Date | string | null | undefined };
}

/** A session as JSON has it. */
export interface Parsed extends Fields {
  readonly cookie?: Cookie;
}

interface Cookie extends Fields {
  readonly expires?: string | null | undefined;
  /** The lifetime in ms, from which express-session renews `expires` at the end of each request. */
  readonly originalMaxAge?: number | null | undefined;
}

export interface Edit {
  readonly session: SessionData;
  /** The session's JSON at the time of the call. */
  readonly text: string;
  /** Its JSON when it was loaded, or last saved. Undefined if it is new. */
  readonly base: string | undefined;
  /** Its JSON at each later save whose outcome is unknown. A change since one of them must be written too. */
  readonly attempts?: readonly string[] | undefined;
}

/** express-session computes a lifetime from two readings of the clock, so it drifts although nobody has set it. */
const DRIFT_MS_MAX = 1_000;

export function apply(edit: Edit, current: Parsed): { session: Parsed; setsLifetime: boolean } {
  const [base, mine]: [Parsed, Parsed] = [JSON.parse(edit.base ?? "{}"), JSON.parse(edit.text)];
  let [before, merged] = [withoutLifetime(base), withoutLifetime(current)];
  for (const text of [...(edit.attempts ?? []), edit.text]) {
    const after = withoutLifetime(JSON.parse(text));
    merged = mergeFields(before, after, merged);
    before = after;
  }
  const isSet = setsLifetime(base.cookie, mine.cookie, "req" in edit.session);
  const isRenewed = mine.cookie?.expires !== base.cookie?.expires;
  const lifetime = isSet ? lifetimeOf(mine.cookie) : lifetimeOf(current.cookie, isRenewed);
  const session = merged.cookie ? { ...merged, cookie: { ...merged.cookie, ...lifetime } } : merged;
  return { session, setsLifetime: isSet };
}

/** @throws TypeError for a promise in it, which JSON would turn into an empty object, and so into a truthy user. */
export function textOf(session: object): string {
  return JSON.stringify(session, (name, value) => {
    if (typeof value?.then !== "function") return value;
    throw wrongType(`the session's field ${JSON.stringify(name)}`, value, "its result: await it");
  });
}

export function withoutLifetime(session: Parsed): Parsed {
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
  const [before, now] = [base?.originalMaxAge, mine?.originalMaxAge];
  // A cookie that ends with the browser has null or false in both fields.
  if (typeof before !== "number" || typeof now !== "number")
    return (
      (before || null) !== (now || null) || (mine?.expires || null) !== (base?.expires || null)
    );
  if (Math.abs(now - before) > DRIFT_MS_MAX || now <= 0) return true;
  // A request's cookie keeps its two fields in step. In the data from `store.get`, a program may change only one.
  if (isOfRequest || mine?.expires === base?.expires) return false;
  return !(Math.abs(Date.parse(mine?.expires ?? "") - Date.now() - now) <= DRIFT_MS_MAX);
}

/** Gives the cookie its class back, because a function as `ttl` may read `cookie.maxAge`. */
export function likeSession(parsed: Parsed, model: object | undefined): SessionData {
  if (!(parsed.cookie && model)) return parsed as SessionData;
  const { expires, ...others } = parsed.cookie;
  const cookie = Object.create(Object.getPrototypeOf(model));
  return {
    ...parsed,
    cookie: Object.assign(cookie, { expires: expires && new Date(expires) }, others),
  };
}
