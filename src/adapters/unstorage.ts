/** The entry point of gyre-client/unstorage: a driver for unstorage, and with it for Nitro, Nuxt and Astro. */
import { checkFunction } from "../client/contract/checks.ts";
import type { GyreClient, PutValue } from "../client/contract/types.ts";
import { type Bytes, fromBase64, fromUtf8, ownBytes, toBytes } from "../client/contract/wire.ts";
import { worldOf } from "../client/coordination/algorithm.ts";
import { wallMsOf } from "../client/transport/system-world.ts";
import { type ChangeListener, followChanges } from "./keyspace/changes.ts";
import { ATOMIC_BYTES_MAX } from "./keyspace/chunks.ts";
import {
  type Entry,
  Keyspace,
  type KeyspaceOptions,
  type OwnOptions,
  TEXT_TYPE,
} from "./keyspace/keyspace.ts";
import { logError } from "./keyspace/log.ts";
import { ttlMsOfSeconds } from "./keyspace/ttl.ts";
import type { Stored } from "./keyspace/values.ts";
import { checkOptions, metadataOf, type SetOptions, ttlMsOf } from "./unstorage/options.ts";

export type DriverOptions = KeyspaceOptions & {
  /** In seconds, for writes that give none. 0 means never. Default: the namespace's. */
  readonly ttl?: number | undefined;
  /**
   * Stores values above 64 KiB in an atomic namespace too. Off by default, because each removal then costs one
   * more request.
   */
  readonly largeValues?: boolean | undefined;
  /** Called if a watch ends for good, as when its token is revoked, or a listener throws. Default: console.error. */
  readonly onWatchError?: ((error: unknown) => void) | undefined;
};

export interface Driver {
  readonly name: string;
  readonly flags: { readonly ttl: boolean };
  getInstance(): GyreClient;
  hasItem(key: string, options?: unknown): Promise<boolean>;
  getItem(key: string, options?: unknown): Promise<string | null>;
  getItemRaw(key: string, options?: unknown): Promise<Uint8Array | null>;
  getItems(
    items: readonly { key: string; options?: unknown }[],
    options?: unknown,
  ): Promise<{ key: string; value: string | null }[]>;
  /** `size` is in bytes, and `ttl` the seconds that are left. */
  getMeta(
    key: string,
    options?: unknown,
  ): Promise<{ size: number; ttl?: number; metadata?: string | number | boolean | object } | null>;
  setItem(key: string, value: string, options?: SetOptions): Promise<void>;
  setItemRaw(key: string, value: PutValue, options?: SetOptions): Promise<void>;
  setItems(
    items: readonly { key: string; value: string; options?: SetOptions }[],
    options?: SetOptions,
  ): Promise<void>;
  removeItem(key: string, options?: unknown): Promise<void>;
  getKeys(base?: string, options?: unknown): Promise<string[]>;
  clear(base?: string, options?: unknown): Promise<void>;
  /** Reports the changes of all processes, and expiries. The result ends the watch. */
  watch(listener: ChangeListener): Promise<() => void>;
  /** Ends all watches. */
  dispose(): void;
}

const ENTRY_POINT = "gyre-client/unstorage";
/** Nitro passes the driver's name along with its options, and `base` is refused. */
const OPTIONS: OwnOptions<DriverOptions & { driver: string; base: string }> = {
  ttl: true,
  largeValues: true,
  onWatchError: true,
  driver: false,
  base: false,
};
/** How unstorage stores raw items in drivers without raw methods, such as that for Redis. */
const ENCODED = "base64:";
/** The content type of raw bytes that only look encoded. */
const LITERAL_TYPE = "application/octet-stream; literal=true";

/** The default prefix is `unstorage:`. @throws TypeError or RangeError for wrong options. */
export function createDriver(options: DriverOptions): Driver {
  const keys = new Keyspace(options, {
    entryPoint: ENTRY_POINT,
    defaultPrefix: "unstorage:",
    options: OPTIONS,
    writesChunks: Boolean(options?.largeValues),
  });
  // Other drivers' word. If it were ignored, two mounts would share their items.
  if ("base" in options) throw new TypeError("Gyre's driver has no option base: use prefix");
  const defaultTtlMs = ttlMsOfSeconds(options.ttl);
  if (defaultTtlMs !== undefined && defaultTtlMs < 0)
    throw new RangeError(`Cannot use ${options.ttl} as ttl: want 0 or more seconds`);
  const entryOf = (key: string, value: PutValue, given: SetOptions | undefined): Entry => ({
    key,
    // The caller may reuse its buffer while the write waits.
    value: typeof value === "string" ? value : ownBytes(value),
    ttlMs: ttlMsOf(given) ?? defaultTtlMs,
    metadata: metadataOf(given, Boolean(options.largeValues) && mayBeChunked(key, value)),
    contentType:
      typeof value !== "string" && looksEncoded(toBytes(value)) ? LITERAL_TYPE : undefined,
  });
  return {
    name: "gyre",
    flags: { ttl: true },
    getInstance: () => keys.connection.client,
    ...reads(keys),
    setItem: async (key, value, given) => {
      checkOptions("setItem", given);
      await keys.set(entryOf(key, value, given));
    },
    setItemRaw: async (key, value, given) => {
      checkOptions("setItemRaw", given);
      await keys.set(entryOf(key, value, given));
    },
    setItems: async (items, common) => {
      for (const item of items) checkOptions("setItems", item.options ?? common);
      await keys.setMany(
        items.map((item) => entryOf(item.key, item.value, item.options ?? common)),
      );
    },
    removeItem: async (key, given) => {
      checkOptions("removeItem", given);
      // Finds the item's chunks, so that they are deleted with it.
      if (options.largeValues) await keys.stat(key);
      await keys.delete(key);
    },
    clear: async (base, given) => {
      checkOptions("clear", given);
      await keys.clear(base);
    },
    ...watches(keys, options.onWatchError ?? logWatchError),
  };
}

type Reads = Pick<
  Driver,
  "hasItem" | "getItem" | "getItemRaw" | "getItems" | "getMeta" | "getKeys"
>;

function reads(keys: Keyspace): Reads {
  return {
    hasItem: async (key, given) => {
      checkOptions("hasItem", given);
      return (await keys.stat(key)) !== undefined;
    },
    getItem: async (key, given) => {
      checkOptions("getItem", given);
      return (await keys.getText(key)) ?? null;
    },
    getItemRaw: async (key, given) => {
      checkOptions("getItemRaw", given);
      return rawOf(await keys.get(key));
    },
    getItems: async (items, common) => {
      for (const item of items) checkOptions("getItems", item.options ?? common);
      const texts = await keys.getTexts(items.map(({ key }) => key));
      return items.map(({ key }, index) => ({ key, value: texts[index] ?? null }));
    },
    getMeta: async (key, given) => {
      checkOptions("getMeta", given);
      const stored = await keys.stat(key);
      if (stored === undefined) return null;
      const { size, expires, metadata } = stored;
      const nowSeconds = wallMsOf(worldOf(keys.connection.client)) / 1000;
      return {
        size,
        // Never 0, which would mean no expiry if it were passed to setItem.
        ...(expires !== null && { ttl: Math.max(1, Math.ceil(expires - nowSeconds)) }),
        ...(metadata !== undefined && metadata !== null && { metadata }),
      };
    },
    getKeys: async (base, given) => {
      checkOptions("getKeys", given);
      const all: string[] = [];
      for await (const page of keys.keys(base)) all.push(...page);
      return all;
    },
  };
}

/** The value of a hashed name begins with its key, which may bring it over the limit. */
function mayBeChunked(key: string, value: PutValue): boolean {
  return toBytes(value).length + toBytes(`${JSON.stringify(key)}\n`).length > ATOMIC_BYTES_MAX;
}

function looksEncoded(bytes: Bytes): boolean {
  return fromUtf8(bytes.subarray(0, ENCODED.length)) === ENCODED;
}

/** Decodes a raw item that was imported from a driver without raw methods. */
function rawOf(stored: Stored | undefined): Bytes | null {
  if (stored === undefined) return null;
  const { bytes, contentType } = stored;
  if (contentType === TEXT_TYPE || contentType === LITERAL_TYPE || !looksEncoded(bytes))
    return bytes;
  const text = fromUtf8(bytes.subarray(ENCODED.length));
  return text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text) ? fromBase64(text) : bytes;
}

function watches(
  keys: Keyspace,
  onError: (error: unknown) => void,
): Pick<Driver, "watch" | "dispose"> {
  checkFunction("onWatchError", onError);
  const stops = new Set<() => void>();
  return {
    watch: async (onChange) => {
      const controller = new AbortController();
      const stop = (): void => {
        stops.delete(stop);
        controller.abort();
      };
      stops.add(stop);
      try {
        await followChanges(keys, { onChange, onError, signal: controller.signal });
      } catch (error) {
        stop();
        throw error;
      }
      return stop;
    },
    dispose: () => {
      for (const stop of stops) stop();
    },
  };
}

function logWatchError(error: unknown): void {
  logError(ENTRY_POINT, "error in a watch", error);
}

/** @alias */
// biome-ignore lint/style/noDefaultExport: frameworks that take a driver's module name load its default export.
export default createDriver;
