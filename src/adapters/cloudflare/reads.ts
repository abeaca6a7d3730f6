/** The three reads of a KV binding: one key, several keys and a page of names. */

import type { BatchResult, GyreValue, ListedKey } from "../../client/contract/types.ts";
import { fromUtf8 } from "../../client/contract/wire.ts";
import type { Result } from "../../client/encoding/content.ts";
import { liveValues } from "../../client/encoding/responses.ts";
import type { Connection } from "../keyspace/connection.ts";
import { checkBulkBytes, parseKey, parseKeys, parseList, parseRead, Refusal } from "./arguments.ts";
import type { KVListedKey, KVPage } from "./types.ts";

interface Entry {
  readonly value: unknown;
  readonly metadata: unknown;
}

const DECODERS = new Map<string, (value: GyreValue) => unknown>([
  ["text", (value) => fromUtf8(value.bytes)],
  ["json", (value) => JSON.parse(fromUtf8(value.bytes))],
  ["arrayBuffer", (value) => value.bytes.slice().buffer],
]);

export async function readOne(
  { client, namespace }: Connection,
  name: unknown,
  as: unknown,
): Promise<Entry> {
  const key = parseKey(name);
  const { type, stale } = parseRead(as);
  if (type === "stream") {
    const found = await client.getStream(key, { namespace, stale });
    return { value: found?.body ?? null, metadata: found?.metadata ?? null };
  }
  const [found] = liveValues(await client.get(key, { namespace, stale }));
  // Like a binding, this notices an unknown type only if there is a value.
  if (found === undefined) return { value: null, metadata: null };
  const decode = DECODERS.get(type);
  if (decode === undefined)
    throw new TypeError(`Cannot read a value as "${type}": want text, json, arrayBuffer or stream`);
  return { value: decode(found), metadata: found.metadata ?? null };
}

/** Null for a missing key. Batches are never cached, so cacheTtl is only checked. */
export async function readMany(
  connection: Connection,
  names: readonly unknown[],
  as: unknown,
): Promise<Map<string, Entry | null>> {
  const { type } = parseRead(as);
  if (type !== "text" && type !== "json")
    throw new Refusal(400, `Cannot read several keys as "${type}": want text or json`);
  const keys = parseKeys(names);
  const values = await getAll(connection, keys);
  checkBulkBytes(values.reduce((sum, found) => sum + (found?.bytes.length ?? 0), 0));
  return new Map(
    keys.map((key, index) => {
      const found = values[index];
      if (found === undefined) return [key, null];
      const text = fromUtf8(found.bytes);
      return [
        key,
        { value: type === "json" ? parseBulkJson(text) : text, metadata: found.metadata ?? null },
      ];
    }),
  );
}

async function getAll(
  { client, namespace, rateLimit }: Connection,
  keys: readonly string[],
): Promise<(Pick<GyreValue, "bytes" | "metadata"> | undefined)[]> {
  await rateLimit.refresh(keys.length);
  const pace = rateLimit.pace(1);
  const results: BatchResult[] = [];
  for (const gets of pace.cut(keys.map((key) => ({ op: "get", key }) as const))) {
    await pace.turn(gets.length);
    results.push(...(await client.batch(gets, { namespace })));
  }
  return await Promise.all(
    results.map(async (result, index) => {
      if (result.error?.["code"] === "not_found") return undefined;
      // A batch result does not decode siblings.
      if (result.status === 300)
        return liveValues(await client.get(keys[index] as string, { namespace }))[0];
      // Reading the bytes of a failed item throws its error.
      return { bytes: (result as Result).bytes, metadata: result.metadata };
    }),
  );
}

function parseBulkJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw notJson(cause);
  }
}

function notJson(cause: unknown): Refusal {
  const reason = "At least one of the requested keys corresponds to a non-json value";
  return new Refusal(400, reason, { cause });
}

/** Gyre's own pages may be short or empty where keys were deleted, so this reads on until the page is full. */
export async function readPage({ client, namespace }: Connection, given: unknown): Promise<KVPage> {
  let { limit, prefix, cursor } = parseList(given);
  const keys: KVListedKey[] = [];
  for (;;) {
    const page = await client.listPage({ namespace, prefix, cursor, limit: limit - keys.length });
    keys.push(...page.keys.map(toListedKey));
    cursor = page.cursor;
    if (page.complete || cursor === undefined)
      return { keys, list_complete: true, cacheStatus: null };
    if (keys.length >= limit) return { keys, list_complete: false, cursor, cacheStatus: null };
  }
}

function toListedKey({ name, expiration, metadata }: ListedKey): KVListedKey {
  return {
    name,
    ...(expiration !== undefined && { expiration: Math.floor(expiration) }),
    ...(metadata !== undefined && { metadata }),
  };
}
