/** Compares what an import has stored with what its source held. */
import { isDeepStrictEqual } from "node:util";
import { createClient } from "../../../src/client/client.ts";

export interface Stored {
  readonly value: string | Uint8Array;
  readonly expiresMs?: number;
  readonly metadata?: unknown;
}

/** Describes each key of the namespace that is missing, unexpected or different. */
export async function differences(
  url: string,
  namespace: string,
  expected: Iterable<readonly [string, Stored]>,
): Promise<string[]> {
  const client = createClient({ endpoints: [url], namespace, timeoutMs: 120_000 });
  const missing = new Map(expected);
  const found: string[] = [];
  const all: string[] = [];
  for await (const { name } of client.list()) all.push(name);
  while (all.length > 0) {
    const keys = all.splice(0, 500);
    const results = await client.batch(keys.map((key) => ({ op: "get", key })));
    for (const [at, key] of keys.entries()) {
      const { value, expires, metadata } = results[at] ?? {};
      const has = [value, Math.round((expires ?? 0) * 1000), metadata ?? null];
      const item = missing.get(key);
      const want = item && [
        Buffer.from(item.value).toString("base64"),
        item.expiresMs ?? 0,
        item.metadata ?? null,
      ];
      if (!isDeepStrictEqual(has, want)) found.push(JSON.stringify({ key, has, want }));
      missing.delete(key);
    }
  }
  return [...found, ...[...missing.keys()].map((key) => `missing: ${key}`)];
}
