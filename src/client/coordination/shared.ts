/** State that outlives a limiter or an adapter, which a program may make for each request. */
import type { GyreClient } from "../contract/types.ts";
import type { Origin } from "../operations/origin.ts";
import { sharedWith } from "../transport/scope.ts";
import { worldOf } from "./algorithm.ts";

const wrappers = new WeakMap<GyreClient, Origin>();

/** A program's own wrapper around a client shares nothing with other clients. */
export function originOf(client: GyreClient): Origin {
  const { origin } = client as { readonly origin?: Origin };
  if (origin?.client === client) return origin;
  return wrappers.getOrInsertComputed(client, () => {
    const world = { ...worldOf(client) };
    const scope = { resets: world.resets };
    return { client, world, scope, cluster: "", confinedTo: "", noteAtomic: () => undefined };
  });
}

/** Declares a map for each cluster, for all its clients in this process or isolate. Its values must be plain data. */
export function sharedMap<T>(sort: string): (client: GyreClient) => Map<string, T> {
  const maps = sharedWith<Map<string, T>>(sort);
  return (client) => {
    const { scope, cluster } = originOf(client);
    return maps(scope, cluster, () => new Map());
  };
}

/** Makes this the newest entry, and forgets the oldest one beyond `entriesMax`. */
export function setNewest<T>(map: Map<string, T>, key: string, value: T, entriesMax: number): void {
  map.delete(key);
  if (map.set(key, value).size > entriesMax) map.delete(map.keys().next().value as string);
}
