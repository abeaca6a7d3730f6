/** Implements GyreClient.getMany: batches of gets, and a single get wherever a batch cannot say the same. */
import { withWholeKeys } from "../confinement/keys.ts";
import { checkCall, checkFunction, wrongType } from "../contract/checks.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { READ_OPTIONS } from "../contract/option-names.ts";
import type { GetResult, GyreClient, ReadOptions } from "../contract/types.ts";
import { keyPath, withQuery } from "../contract/wire.ts";
import { itemsOf, responseOf } from "../encoding/batch-items.ts";
import { limitsOf, pickKnown } from "../encoding/inherited.ts";
import { readGetResponse } from "../encoding/responses.ts";
import { errorOf } from "../transport/failures.ts";
import type { Requester } from "../transport/request.ts";
import { unlessAborted } from "../transport/signals.ts";
import { BATCH_OPS_MAX, batchRequest } from "./batch.ts";
import type { Defaults } from "./defaults.ts";
import { inNamespace } from "./namespaces.ts";
import { RateLimitCache } from "./rate-limit-cache.ts";

/** Single gets that run at a time. A Worker can wait for no more responses than this. */
const GETS_AT_ONCE = 6;

type Reader = Pick<GyreClient, "get"> & Requester;

interface Reading {
  readonly defaults: Defaults;
  readonly client: Reader;
  readonly options: ReadOptions & { readonly namespace: string };
  readonly results: Map<string, GetResult>;
}

export async function getMany(
  defaults: Defaults,
  client: Reader,
  given: readonly string[],
  options: ReadOptions,
): Promise<GetResult[]> {
  if (!Array.isArray(given as unknown)) throw wrongType("keys", given, "an array");
  refuseUnknown("getMany", options, READ_OPTIONS);
  checkCall(options);
  if (options.resolve) checkFunction("resolve", options.resolve);
  const namespace = options.namespace ?? defaults.namespace;
  // The caller may change its array while the call runs.
  const keys = [...given];
  // JSON would carry a key that a get refuses.
  for (const key of keys) keyPath(namespace, key);
  const results = new Map<string, GetResult>();
  const known = { ...pickKnown(options, READ_OPTIONS), namespace };
  await readAll({ defaults, client, options: known, results }, [...new Set(keys)]);
  return keys.map((key) => results.get(key) as GetResult);
}

/** Empties `waiting`. Every round reads at least one key or throws, so the loop ends. */
async function readAll(reading: Reading, waiting: string[]): Promise<void> {
  const { defaults, client, options, results } = reading;
  const { rateLimits, pacer, world } = defaults;
  const { namespace, signal } = options;
  const rateLimit = rateLimits.getOrInsertComputed(
    namespace,
    () => new RateLimitCache(pacer, namespace, world),
  );
  await rateLimit.refresh(waiting.length, limitsOf(options));
  const pace = rateLimit.pace(1);
  const readAlone = async (key: string): Promise<unknown> =>
    results.set(key, await client.get(key, options));
  let sizeMax = BATCH_OPS_MAX;
  while (waiting.length > 0) {
    const keys = waiting.splice(0, pace.size(sizeMax));
    await unlessAborted(pace.turn(keys.length), signal);
    const { alone, failed } =
      keys.length > 1 ? await readInBatch(reading, keys) : { alone: keys, failed: [] };
    // A batch's response may be full or late, so the next one is smaller.
    sizeMax = failed.length > 0 ? Math.ceil(keys.length / 2) : Math.min(BATCH_OPS_MAX, sizeMax * 2);
    // One get stands for all that have failed: it retries, finds a healthy node for the rest, or throws the error.
    alone.unshift(...failed.splice(0, 1));
    waiting.unshift(...failed);
    while (alone.length > 0) await Promise.all(alone.splice(0, GETS_AT_ONCE).map(readAlone));
  }
}

/** Returns the keys that are still without a result. `alone` are those that no batch would serve, as with siblings. */
async function readInBatch(
  { defaults, client, options, results }: Reading,
  keys: readonly string[],
): Promise<{ readonly alone: string[]; readonly failed: string[] }> {
  const { namespace, resolve, r } = options;
  const conflict = options.conflict ?? (resolve ? "siblings" : undefined);
  const gets = keys.map((key) => ({ op: "get", key }) as const);
  const batch = batchRequest(namespace, withWholeKeys(defaults.prefix, gets), {
    ...options,
    conflict,
  });
  const request = { ...batch, target: withQuery(batch.target, { r }) };
  const response = await inNamespace(client.send(request), defaults.kindOf(namespace), request);
  const items = itemsOf(response, keys.length);
  if (!items) throw errorOf(response);
  const alone: string[] = [];
  const failed: string[] = [];
  for (const [i, item] of items.entries()) {
    const key = keys[i] as string;
    if (item.revision) defaults.ids.note(namespace, true);
    if (item.error && item.error.code !== "not_found") failed.push(key);
    else {
      const single = responseOf(request, item, response);
      if (single) results.set(key, readGetResponse(single, defaults.numbers, key));
      else alone.push(key);
    }
  }
  return { alone, failed };
}
