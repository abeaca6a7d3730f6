/** What each session object held when it was loaded. It is kept by the object's identity, and goes when that goes. */
import { isObject } from "../../client/contract/checks.ts";
import type { Snapshot } from "../keyspace/values.ts";

export interface Origin {
  readonly id: string;
  /** The session's JSON when it was loaded, or last saved. */
  readonly base: string;
  /** Its JSON at each later save whose outcome is unknown. */
  readonly attempts?: readonly string[] | undefined;
  /** What the key held when it was loaded. */
  readonly snapshot?: Snapshot | undefined;
  /** The error of a first save that may have taken effect. */
  readonly failure?: unknown;
}

export class Origins {
  readonly #origins = new WeakMap<object, Origin>();
  /** Sessions by their cookie objects. A copy such as `{ ...session }` still has the same one. */
  readonly #originals = new WeakMap<object, object>();

  /** Undefined unless this object, or the one that it is a shallow copy of, is or was stored under the id. */
  of(id: string, session: object): Origin | undefined {
    const own = this.#origins.get(session);
    if (own?.id === id) return own;
    const original = this.#originals.get(cookieOf(session));
    const inherited = original && this.#origins.get(original);
    return inherited?.id === id ? inherited : undefined;
  }

  note(session: object, origin: Origin): void {
    const cookie = cookieOf(session);
    const original = this.#originals.get(cookie);
    const isCopy = original !== undefined && this.#origins.get(original)?.id === origin.id;
    this.#origins.set(session, origin);
    if (isObject(cookie) && !isCopy) this.#originals.set(cookie, session);
  }
}

function cookieOf(session: object): object {
  return (session as { readonly cookie: object }).cookie;
}
