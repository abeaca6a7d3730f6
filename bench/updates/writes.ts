/** Times each kind of write to a plain key, one at a time and without contention. */
import type { GyreClient } from "../../src/client/client.ts";

export const WRITES = ["put", "conditional put", "updateJson", "delete"] as const;

export type Durations = Record<(typeof WRITES)[number], number[]>;

/** Unmeasured keys first: they open the connections between the nodes. */
const WARM_UP_KEYS = 3;

/** In ms, one for each key. The keys differ in their owners, so the worst has the most distant ones. */
export async function timeWrites(
  client: GyreClient,
  prefix: string,
  keys: number,
): Promise<Durations> {
  const durations: Durations = { put: [], "conditional put": [], updateJson: [], delete: [] };
  for (let index = -WARM_UP_KEYS; index < keys; index++) {
    const timed = async <T>(write: keyof Durations, act: () => Promise<T>): Promise<T> => {
      const startMs = performance.now();
      const result = await act();
      if (index >= 0) durations[write].push(performance.now() - startMs);
      return result;
    };
    const key = prefix + index;
    const { etag } = await timed("put", () => client.put(key, "1"));
    if (etag === null) throw new Error(`The put of ${key} returned no ETag`);
    await timed("conditional put", () => client.put(key, "2", { ifMatch: etag }));
    await timed("updateJson", () => client.updateJson<number>(key, (count = 0) => count + 1));
    await timed("delete", () => client.delete(key));
  }
  return durations;
}
