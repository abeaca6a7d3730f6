/** The options of the driver's calls. One that cannot be honoured is refused with a TypeError or a RangeError. */
import { wrongType } from "../../client/contract/checks.ts";
import { type Known, refuseUnknown } from "../../client/contract/known-options.ts";
import { hasTag, toBytes } from "../../client/contract/wire.ts";
import { CHUNKED_METADATA_BYTES_MAX, isReserved } from "../keyspace/chunks.ts";
import { ttlMsOfSeconds } from "../keyspace/ttl.ts";

/** All but `ttl` are those of unstorage's drivers for Cloudflare. Of several expiries the first counts. */
export interface SetOptions {
  /** In seconds, fractions allowed. 0 means never, and less removes the item. */
  readonly ttl?: number | undefined;
  /** Like `ttl`. */
  readonly expirationTtl?: number | undefined;
  /** Unix seconds. A time that has passed removes the item. */
  readonly expiration?: number | undefined;
  /** Any JSON value, up to 1024 bytes when serialized. `getMeta` returns it. */
  readonly metadata?: unknown;
}

/** What a node stores with one key. */
const METADATA_BYTES_MAX = 1024;
/** The year 5138. A later time is surely in milliseconds. */
const EXPIRATION_MAX = 1e11;

const SET: Known<SetOptions> = { ttl: true, expirationTtl: true, expiration: true, metadata: true };

/** unstorage itself acts on all options but those of a write, and passes them on. */
const OPTIONS = {
  hasItem: {},
  // `getMeta` reads an item with its own options. `type` is unstorage 2's, which converts the value itself.
  getItem: { type: true, nativeOnly: false },
  getItemRaw: { type: true },
  getItems: { type: true },
  getMeta: { nativeOnly: true },
  getKeys: { maxDepth: true },
  setItem: SET,
  setItemRaw: SET,
  setItems: SET,
  // A write of undefined is a removal with the write's options. `removeMata` is an old spelling.
  removeItem: {
    removeMeta: true,
    removeMata: false,
    ...Object.fromEntries(Object.keys(SET).map((name) => [name, false])),
  },
  clear: {},
} satisfies Record<string, Known>;

export function checkOptions(method: keyof typeof OPTIONS, given: unknown): void {
  // The index that `map` passes.
  if (typeof given === "number" && !method.startsWith("set")) return;
  refuseUnknown(method, given, OPTIONS[method]);
}

/** As `Entry.ttlMs`. */
export function ttlMsOf(given: SetOptions | undefined): number | undefined {
  const ttlMs = ttlMsOfSeconds(given?.ttl ?? secondsOf("expirationTtl", given?.expirationTtl));
  if (ttlMs !== undefined) return ttlMs;
  const expiration = secondsOf("expiration", given?.expiration);
  // Programs write 0 for no expiry, which must not remove the item.
  if (!expiration) return undefined;
  if (expiration < EXPIRATION_MAX) return expiration * 1000 - Date.now();
  throw new RangeError(
    `Cannot use ${expiration} as expiration: want Unix seconds, not milliseconds. Divide it by 1000, or use ttl`,
  );
}

/** A binding takes digits too, as from an environment variable. */
function secondsOf(name: string, given: unknown): number | undefined {
  if (given === undefined || given === null) return undefined;
  const seconds = typeof given === "string" && given.trim() ? Number(given) : given;
  if (typeof seconds === "number" && !Number.isNaN(seconds)) return seconds;
  throw wrongType(name, given, "a number of seconds");
}

/** Undefined if there is none to store. A chunked value shares its metadata with its manifest. */
export function metadataOf(given: SetOptions | undefined, isChunked: boolean): unknown {
  const metadata = given?.metadata;
  if (metadata === undefined || metadata === null) return undefined;
  const bytesMax = isChunked ? CHUNKED_METADATA_BYTES_MAX : METADATA_BYTES_MAX;
  const json = hasTag(metadata, "Promise") ? undefined : JSON.stringify(metadata);
  if (json === undefined) throw wrongType("metadata", metadata, "a JSON value");
  if (toBytes(json).length > bytesMax)
    throw new RangeError(
      `Cannot store this metadata: want JSON of up to ${bytesMax} bytes. Put more into the value, or use setMeta`,
    );
  if (isReserved(metadata))
    throw new TypeError("Cannot store this metadata: want no field that begins with gyre-chunk");
  return metadata;
}
