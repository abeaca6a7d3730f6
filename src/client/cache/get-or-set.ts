/** Implements GyreClient.getOrSet (docs/internals/client.md). */
import { type Bounds, checkReachable } from "../confinement/guard.ts";
import type { GetOrSetOptions } from "../contract/cache-types.ts";
import {
  cannotUse,
  checkCall,
  checkFunction,
  checkString,
  fieldsOf,
  wrongType,
} from "../contract/checks.ts";
import { toJson } from "../contract/json.ts";
import { type Known, refuseUnknown } from "../contract/known-options.ts";
import { CALL_OPTIONS } from "../contract/option-names.ts";
import { checkSchema, type SchemaOption, validate } from "../contract/schema.ts";
import type { GetResult, GyreClient } from "../contract/types.ts";
import { liveValues } from "../encoding/responses.ts";
import type { Link } from "../transport/request.ts";
import { CachedKey } from "./cached-key.ts";
import { SharedLoads, type Text } from "./shared-loads.ts";

export type CacheOptions = GetOrSetOptions & SchemaOption<unknown, unknown>;

const OPTIONS: Known<CacheOptions> = { ...CALL_OPTIONS, ttl: true, schema: true };

interface Context extends Link, Bounds {
  readonly endpoints: readonly string[];
  /** Undefined in a Worker. */
  readonly turns: unknown;
}

/** What a caller makes of JSON. @throws if that is not a value that it can use. */
type Decode = (text: Text) => Promise<unknown>;

export async function getOrSet(
  context: Context,
  client: GyreClient,
  key: string,
  load: () => unknown,
  options: CacheOptions,
): Promise<unknown> {
  checkArguments(key, load, options);
  const { namespace = client.namespace, signal, schema } = options;
  // While the store is skipped, no request is sent that could be refused.
  checkReachable(context, namespace);
  signal?.throwIfAborted();
  const group = JSON.stringify([context.endpoints.toSorted(), context.headers, namespace]);
  const cached = new CachedKey(context, client, group, key, options);
  const decode: Decode = async (text) => {
    const value: unknown = text && JSON.parse(text);
    return schema && text ? await validate(schema, "new value", key, value) : value;
  };
  const id = JSON.stringify([group, context.prefix, key]);
  const loads = new SharedLoads(context, !context.turns, id, signal);
  try {
    // Each caller reads for itself. A get that began earlier could show a value that has been deleted since.
    const got = await cached.read(signal);
    const hit = await usable(got, decode);
    if (hit) return hit.value;
    const text = await loads.share(got?.context ?? "", (beforeLoad) =>
      fill(cached, got, decode, async () => {
        beforeLoad();
        const value = await load();
        if (value === undefined) return undefined;
        const loaded = toJson("a loaded value", value);
        if (schema) await decode(loaded);
        return loaded;
      }),
    );
    return await decode(text);
  } finally {
    loads.leave();
  }
}

/** A bad option must fail a hit too, or it would only show once the value has expired. */
function checkArguments(key: string, load: unknown, options: CacheOptions): void {
  checkString("the key", key);
  checkFunction("load", load);
  const { ttl } = fieldsOf(options, "{ ttl: 60 }");
  refuseUnknown("getOrSet", options, OPTIONS);
  checkCall(options);
  checkSchema(options.schema);
  if (typeof ttl !== "number") throw wrongType("ttl", ttl, "seconds, or 0 for ever");
  if (!(ttl >= 0 && ttl < Infinity)) throw cannotUse(`${ttl} as ttl: want seconds, or 0 for ever`);
}

/** A value that the caller cannot use counts as missing, so that a new release of an application replaces it. */
async function usable(
  got: GetResult | undefined,
  decode: Decode,
): Promise<{ readonly text: string; readonly value: unknown } | undefined> {
  const text = got && liveValues(got)[0]?.text();
  if (!text) return undefined;
  return await decode(text).then(
    (value) => ({ text, value }),
    () => undefined,
  );
}

/** After a miss: waits for another process, or loads and stores. With the first get, that is at most five requests. */
async function fill(
  cached: CachedKey,
  missed: GetResult | undefined,
  decode: Decode,
  load: () => Promise<Text>,
): Promise<Text> {
  let got = missed;
  const claim = got && (await cached.claim());
  if (claim === "taken") {
    await cached.released();
    got = await cached.read();
    const hit = await usable(got, decode);
    if (hit) return hit.text;
  }
  try {
    const text = await load();
    // Without a read there is no telling whether the value is still the newest.
    if (got && text !== undefined) await cached.store(text, got);
    return text;
  } finally {
    if (claim && claim !== "taken") await cached.release(claim);
  }
}
