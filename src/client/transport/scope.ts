/**
 * What the clients of one process or isolate share. A Worker makes a client for each request, which would otherwise
 * find every dead node anew. What Workers share must be plain data, because there one request must not await another's
 * promise.
 */
import type { ClientWorld } from "../contract/http.ts";

/** Of each sort of shared state. Beyond this, the oldest entry is forgotten. */
export const SHARED_ENTRIES_MAX = 1_000;

/**
 * The state of a group of clients, by sort: see `sharedWith`. It is here rather than in the modules that use it, so
 * that `coalesce` and `routing` of another copy of the package find the same.
 */
export type Scope = Record<string, Map<string, unknown>>;

const byFetch = new WeakMap<object, WeakMap<object, Scope>>();

/**
 * The same for all clients with the same `fetch` and `nowMs`. Another fetch may reach another server under the same
 * URL, as that of an embedded node does, and the times of another clock cannot be compared.
 */
export function scopeOf(given: Partial<ClientWorld>): Scope {
  // Any object will do as the key of what the runtime provides.
  const fetch = given.fetch ?? globalThis.fetch ?? byFetch;
  const clock = given.nowMs ?? byFetch;
  const byClock = byFetch.get(fetch) ?? new WeakMap<object, Scope>();
  const scope = byClock.get(clock) ?? {};
  byFetch.set(fetch, byClock.set(clock, scope));
  return scope;
}

/** Declares a sort of shared state by a unique name. The result finds an entry, or keeps the one from `create`. */
export function sharedWith<T>(sort: string): (scope: Scope, key: string, create: () => T) => T {
  return (scope, key, create) => {
    scope[sort] ??= new Map();
    const entries = scope[sort] as Map<string, T>;
    const known = entries.get(key);
    if (known) return known;
    const entry = create();
    entries.set(key, entry);
    if (entries.size > SHARED_ENTRIES_MAX) entries.delete(entries.keys().next().value as string);
    return entry;
  };
}
