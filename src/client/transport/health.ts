/**
 * What the clients of one isolate know about endpoints that have failed. A Worker makes a client for each request,
 * which would otherwise find every dead node anew. It is plain data, because there one request must not await another's
 * promise.
 */
import type { ClientWorld } from "../contract/http.ts";

/** Beyond this, the endpoint that failed longest ago is forgotten, and so counts as healthy. */
export const FAILED_ENDPOINTS_MAX = 1_000;

export interface CoolDown {
  readonly lengthMs: number;
  /** On the monotonic clock of the clients. */
  readonly endMs: number;
  /** No node responded. One that is only slow, or refuses requests itself, is not down. */
  readonly isDown: boolean;
}

/** By endpoint. One that has responded well since its last failure has no entry. */
export type Health = Map<string, CoolDown>;

const byFetch = new WeakMap<object, WeakMap<object, Health>>();

/**
 * Shared by the clients with the same `fetch` and `nowMs`. Another fetch may reach another server under the same URL,
 * as that of an embedded node does, and the times of another clock cannot be compared.
 */
export function sharedHealth(world: Partial<ClientWorld>): Health {
  // Any object will do as the key of what the runtime provides.
  const fetch = world.fetch ?? globalThis.fetch ?? byFetch;
  const clock = world.nowMs ?? byFetch;
  const byClock = byFetch.get(fetch) ?? new WeakMap<object, Health>();
  const health: Health = byClock.get(clock) ?? new Map();
  byFetch.set(fetch, byClock.set(clock, health));
  return health;
}

export function remember<T>(entries: Map<string, T>, key: string, entry: T): void {
  entries.delete(key);
  if (entries.set(key, entry).size > FAILED_ENDPOINTS_MAX)
    entries.delete(entries.keys().next().value as string);
}

/** More state that is shared wherever health is, with the same bound. The result finds or creates an entry. */
export function sharedWith<T>(create: () => T): (health: Health, key: string) => T {
  const byHealth = new WeakMap<Health, Map<string, T>>();
  return (health, key) => {
    const known = byHealth.get(health)?.get(key);
    if (known) return known;
    const entries = byHealth.get(health) ?? new Map<string, T>();
    const entry = create();
    byHealth.set(health, entries);
    remember(entries, key, entry);
    return entry;
  };
}
