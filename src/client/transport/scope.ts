/**
 * What the clients of one process or isolate share. A Worker makes a client for each request, which would otherwise
 * find every dead node anew. What Workers share must be plain data, because there one request must not await another's
 * promise.
 */
import type { ClientWorld } from "../contract/http.ts";

/** Of each sort of shared state. Beyond this, the oldest entry is forgotten. */
export const SHARED_ENTRIES_MAX = 1_000;

/** A group of clients. */
export interface Scope {
  readonly resets?: ClientWorld["resets"] | undefined;
  /**
   * Their state, by sort: see `sharedWith`. It is here rather than in the modules that use it, so that `coalesce` and
   * `routing` of another copy of the package find the same.
   */
  state?: () => Record<string, Map<string, unknown>>;
}

const byFetch = new WeakMap<object, WeakMap<object, Scope>>();

/**
 * The same for all clients with the same `fetch` and `nowMs`. Another fetch may reach another server under the same
 * URL, as that of an embedded node does, and the times of another clock cannot be compared.
 */
export function scopeOf(given: Partial<ClientWorld>): Scope {
  // Any object will do as the key of what the runtime provides.
  const fetch = given.fetch ?? globalThis.fetch ?? byFetch;
  const clock = given.nowMs ?? byFetch;
  return byFetch
    .getOrInsertComputed(fetch, () => new WeakMap())
    .getOrInsertComputed(clock, () => ({ resets: given.resets }));
}

/**
 * The result returns what `create` has made, and has it made anew after each reset of a test store. The client asks the
 * store, because the store may use another copy of these modules, and so cannot reach their state.
 */
export function untilReset<T>({ resets }: Scope, create: () => T): () => T {
  let value = create();
  if (!resets) return () => value;
  let seen = resets();
  return () => {
    if (seen !== resets()) value = create();
    seen = resets();
    return value;
  };
}

/**
 * Declares a sort of shared state by a unique name. The result finds an entry, or keeps the one from `create`. Whoever
 * holds an entry for longer than a call does so with `untilReset`.
 */
export function sharedWith<T>(sort: string): (scope: Scope, key: string, create: () => T) => T {
  return (scope, key, create) => {
    scope.state ??= untilReset(scope, () => ({}));
    const state = scope.state();
    state[sort] ??= new Map();
    const entries = state[sort] as Map<string, T>;
    const entry = entries.getOrInsertComputed(key, () => create());
    if (entries.size > SHARED_ENTRIES_MAX) entries.delete(entries.keys().next().value as string);
    return entry;
  };
}
