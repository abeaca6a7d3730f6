/** The calls for sessions, caches, tenants and typed values, each after the calls that it is made of. */
import { z } from "zod";
import type { GyreClient } from "../../src/client/client.ts";
import { median } from "../usual.ts";

/** Each caller has its own key, so that no two calls share a load or a write. */
type Call = (caller: number) => Promise<unknown>;

const VALUE = { name: "Ann", email: "ann@example.com", roles: ["owner", "billing"], visits: 7 };
const schema = z.object({
  name: z.string(),
  email: z.string(),
  roles: z.array(z.string()),
  visits: z.number(),
});
const ttl = 86_400;

/** Stores the keys that the calls read. Returns the calls by their titles. */
export async function prepareCalls(
  client: GyreClient,
  callers: number,
): Promise<Record<string, Call>> {
  const atomic = { namespace: "sessions" };
  await client.ensureNamespace(atomic.namespace, { kind: "atomic" });
  const keyOf = (caller: number): string => `tenant:${caller}`;
  for (const options of [{ ttl }, { ttl, ...atomic }])
    await Promise.all(
      Array.from({ length: callers }, (_, caller) => client.putJson(keyOf(caller), VALUE, options)),
    );
  let misses = 0;
  const newKey = (): string => `missing:${misses++}`;
  return {
    "`get` of an atomic key": (caller) => client.get(keyOf(caller), atomic),
    "`getAndTouch`": (caller) => client.getAndTouch(keyOf(caller), { ...atomic, ttl }),
    "`getAndTouch` with `ifTtlBelow`": (caller) =>
      client.getAndTouch(keyOf(caller), { ...atomic, ttl, ifTtlBelow: ttl / 2 }),
    "`getJson`": (caller) => client.getJson(keyOf(caller)),
    "`getJson` with `schema`": (caller) => client.getJson(keyOf(caller), { schema }),
    "`with`, then `getJson`": (caller) =>
      client.with({ prefix: "tenant:" }).getJson(String(caller)),
    "`getOrSet`, a hit": (caller) => client.getOrSet(keyOf(caller), () => VALUE, { ttl }),
    "`getJson` of a missing key, then `putJson`": async () => {
      const key = newKey();
      await client.getJson(key);
      await client.putJson(key, VALUE, { ttl });
    },
    "`getOrSet`, a miss": () => client.getOrSet(newKey(), () => VALUE, { ttl }),
    "`putJson`": () => client.putJson(newKey(), VALUE),
    "`putJson` with `schema`": () => client.putJson(newKey(), VALUE, { schema }),
  };
}

/** Each caller calls again as soon as its last call has ended. */
export async function timeCall(
  call: Call,
  callers: number,
  seconds: number,
): Promise<{ perSecond: number; medianMs: number }> {
  const durationsMs: number[] = [];
  const startMs = performance.now();
  const repeat = async (caller: number): Promise<void> => {
    while (performance.now() - startMs < seconds * 1000) {
      const calledMs = performance.now();
      await call(caller);
      durationsMs.push(performance.now() - calledMs);
    }
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => repeat(caller)));
  return {
    perSecond: (durationsMs.length * 1000) / (performance.now() - startMs),
    medianMs: median(durationsMs),
  };
}
