/** Stores the keys that a benchmark needs before it measures, in batches. */
import { setTimeout as pause } from "node:timers/promises";
import type { Server } from "./servers.ts";

const VALUE = Buffer.from("x".repeat(100)).toString("base64");
/** A node that refuses the same batch this often is not merely busy. */
const ATTEMPTS = 10;

export interface FillOptions {
  /** The keys are `PREFIX-0`, `PREFIX-1` and so on. */
  readonly prefix: string;
  readonly keys: number;
  readonly batchKeys: number;
  readonly batchesAtOnce: number;
}

interface BatchResponse {
  readonly code?: string;
  readonly results?: readonly { readonly status: number }[];
}

/** Resolves with the number of batches that were repeated because the node was overloaded. */
export async function fill(server: Server, options: FillOptions): Promise<number> {
  const { prefix, keys, batchKeys, batchesAtOnce } = options;
  let next = 0;
  let repeats = 0;
  const worker = async (): Promise<void> => {
    while (next < keys) {
      const first = next;
      next += batchKeys;
      const length = Math.min(batchKeys, keys - first);
      const names = Array.from({ length }, (_, index) => `${prefix}-${first + index}`);
      const repeated = await putAll(server, names);
      repeats += repeated;
    }
  };
  await Promise.all(Array.from({ length: batchesAtOnce }, worker));
  return repeats;
}

/** Like any client, it must repeat what an overloaded node has refused. Resolves with the number of repeats. */
async function putAll(server: Server, keys: readonly string[]): Promise<number> {
  const body = JSON.stringify({ ops: keys.map((key) => ({ op: "put", key, value: VALUE })) });
  for (let attempt = 1; ; attempt++) {
    const response = await fetch(`http://127.0.0.1:${server.port}/v1/batch/default`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body,
    });
    const text = await response.text();
    const { code, results = [] }: BatchResponse = JSON.parse(text);
    if (response.ok) {
      const failed = results.find(({ status }) => status >= 300);
      if (failed !== undefined) throw new Error(`A put of a batch: ${JSON.stringify(failed)}`);
      return attempt - 1;
    }
    if (code !== "overloaded" || attempt === ATTEMPTS)
      throw new Error(`batch: ${response.status} ${text}`);
    await pause(1_000 * Number(response.headers.get("retry-after")));
  }
}
