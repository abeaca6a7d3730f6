/** Many callers update one key at once, each again as soon as its last call has ended. */
import type { GyreClient } from "../../src/client/client.ts";

export interface HotKeyResult {
  readonly acknowledged: number;
  /** Acknowledged, but missing from the value that a get shows at the end. */
  readonly lost: number;
  /** The code of each failed call. */
  readonly failures: readonly string[];
  /** Until the last call has ended. */
  readonly elapsedMs: number;
  readonly slowestMs: number;
}

/**
 * The updates of each caller, because a list of all updates would grow long enough to slow them. A failure that is
 * indeterminate may have counted too, and can hide one lost update, so such failures are marked.
 */
type Counts = Readonly<Record<string, number>>;

/** One caller for each of `clients`, which may all be the same. */
export async function updateHotKey(
  clients: readonly GyreClient[],
  key: string,
  durationMs: number,
): Promise<HotKeyResult> {
  const [reader] = clients;
  if (reader === undefined) throw new RangeError("Cannot update a key without a client");
  await reader.putJson(key, {});
  const acknowledged = new Map<number, number>();
  const failures: string[] = [];
  let slowestMs = 0;
  const startMs = performance.now();
  const call = async (client: GyreClient, caller: number): Promise<void> => {
    while (performance.now() - startMs < durationMs) {
      const calledMs = performance.now();
      try {
        await client.updateJson<Counts>(key, (old = {}) => ({
          ...old,
          [caller]: (old[caller] ?? 0) + 1,
        }));
        acknowledged.set(caller, (acknowledged.get(caller) ?? 0) + 1);
      } catch (error) {
        // By its fields, because the release's client has a GyreError of its own.
        const { code, indeterminate } = error as { code?: string; indeterminate?: boolean };
        failures.push(`${code ?? String(error)}${indeterminate ? ", indeterminate" : ""}`);
      }
      slowestMs = Math.max(slowestMs, performance.now() - calledMs);
    }
  };
  await Promise.all(clients.map(call));
  const elapsedMs = performance.now() - startMs;
  const stored = (await reader.getJson<Counts>(key, { consistency: "all" })) ?? {};
  const missing = [...acknowledged].map(([caller, n]) => Math.max(0, n - (stored[caller] ?? 0)));
  return {
    acknowledged: sum(acknowledged.values()),
    lost: sum(missing),
    failures,
    elapsedMs,
    slowestMs,
  };
}

function sum(counts: Iterable<number>): number {
  return [...counts].reduce((total, count) => total + count, 0);
}
