/** The entry point of gyre/unstorage: a driver for unstorage, and with it for Nitro, Nuxt and Astro. */
import { checkFunction } from "../client/contract/checks.ts";
import type { GyreClient, PutValue } from "../client/contract/types.ts";
import { type Bytes, fromBase64, fromUtf8, toBytes } from "../client/contract/wire.ts";
import { type ChangeListener, followChanges } from "./keyspace/changes.ts";
import { type Entry, Keyspace, type KeyspaceOptions, TEXT_TYPE } from "./keyspace/keyspace.ts";
import { ttlMsOfSeconds } from "./keyspace/ttl.ts";
import type { Stored } from "./keyspace/values.ts";
import { logError } from "./keyspace/warnings.ts";

export type DriverOptions = KeyspaceOptions & {
  /** In seconds, for writes that give none. 0 means never. Default: the namespace's. */
  readonly ttl?: number | undefined;
  /**
   * Stores values above 64 KiB in an atomic namespace too. Off by default, because earlier releases of the driver
   * would return a wrong value for a raw item.
   */
  readonly largeValues?: boolean | undefined;
  /** Called if a watch ends for good, as when its token is revoked, or a listener throws. Default: console.error. */
  readonly onWatchError?: ((error: unknown) => void) | undefined;
};

interface SetOptions {
  /** In seconds, fractions allowed. 0 means never, and less removes the item. */
  readonly ttl?: number | undefined;
}

export interface Driver {
  readonly name: string;
  readonly flags: { readonly ttl: boolean };
  getInstance(): GyreClient;
  hasItem(key: string): Promise<boolean>;
  getItem(key: string): Promise<string | null>;
  getItemRaw(key: string): Promise<Uint8Array | null>;
  getItems(items: readonly { key: string }[]): Promise<{ key: string; value: string | null }[]>;
  /** `size` is in bytes, and `ttl` the seconds that are left. */
  getMeta(key: string): Promise<{ size: number; ttl?: number } | null>;
  setItem(key: string, value: string, options?: SetOptions): Promise<void>;
  setItemRaw(key: string, value: PutValue, options?: SetOptions): Promise<void>;
  setItems(items: readonly { key: string; value: string; options?: SetOptions }[]): Promise<void>;
  removeItem(key: string): Promise<void>;
  getKeys(base?: string): Promise<string[]>;
  clear(base?: string): Promise<void>;
  /** Reports the changes of all processes, and expiries. The result ends the watch. */
  watch(listener: ChangeListener): Promise<() => void>;
  /** Ends all watches. */
  dispose(): void;
}

const ENTRY_POINT = "gyre/unstorage";
/** How unstorage stores raw items in drivers without raw methods, such as that for Redis. */
const ENCODED = "base64:";
/** The content type of raw bytes that only look encoded. */
const LITERAL_TYPE = "application/octet-stream; literal=true";

/** The default prefix is `unstorage:`. @throws TypeError or RangeError for wrong options. */
export function createDriver(options: DriverOptions): Driver {
  const keys = new Keyspace(options, {
    entryPoint: ENTRY_POINT,
    defaultPrefix: "unstorage:",
    // Nitro passes the driver's name along with its options.
    options: ["ttl", "onWatchError", "largeValues", "driver", "base"],
    writesChunks: Boolean(options?.largeValues),
  });
  // Other drivers' word. If it were ignored, two mounts would share their items.
  if ("base" in options) throw new TypeError("Gyre's driver has no option base: use prefix");
  const defaultTtlMs = ttlMsOfSeconds(options.ttl);
  if (defaultTtlMs !== undefined && defaultTtlMs < 0)
    throw new RangeError(`Cannot use ${options.ttl} as ttl: want 0 or more seconds`);
  const entryOf = (key: string, value: PutValue, given?: SetOptions): Entry => ({
    key,
    value,
    ttlMs: ttlMsOfSeconds(given?.ttl) ?? defaultTtlMs,
    // unstorage parses a text, and takes null for a miss.
    placeholder: typeof value === "string" ? "null" : undefined,
    contentType:
      typeof value !== "string" && looksEncoded(toBytes(value)) ? LITERAL_TYPE : undefined,
  });
  const setItem: Driver["setItemRaw"] = async (...item) => await keys.set(entryOf(...item));
  return {
    name: "gyre",
    flags: { ttl: true },
    getInstance: () => keys.connection.client,
    hasItem: async (key) => (await keys.stat(key)) !== undefined,
    getItem: async (key) => (await keys.getText(key)) ?? null,
    getItemRaw: async (key) => rawOf(await keys.get(key)),
    getItems: async (items) => {
      const texts = await keys.getTexts(items.map(({ key }) => key));
      return items.map(({ key }, index) => ({ key, value: texts[index] ?? null }));
    },
    getMeta: async (key) => {
      const stored = await keys.stat(key);
      if (stored === undefined) return null;
      const { size } = stored;
      if (stored.expires === null) return { size };
      // Never 0, which would mean no expiry if it were passed to setItem.
      return { size, ttl: Math.max(1, Math.ceil(stored.expires - Date.now() / 1000)) };
    },
    setItem,
    setItemRaw: setItem,
    setItems: async (items) =>
      await keys.setMany(items.map((item) => entryOf(item.key, item.value, item.options))),
    removeItem: async (key) => {
      // Finds the item's chunks, so that they are deleted with it.
      if (options.largeValues) await keys.stat(key);
      await keys.delete(key);
    },
    getKeys: async (base) => {
      const all: string[] = [];
      for await (const page of keys.keys(base)) all.push(...page);
      return all;
    },
    clear: (base) => keys.clear(base),
    ...watches(keys, options.onWatchError ?? logWatchError),
  };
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
