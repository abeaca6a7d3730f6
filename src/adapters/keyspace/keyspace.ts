/** The keys of one adapter: those with its prefix, in a plain or an atomic namespace. */

import type { Known } from "../../client/contract/known-options.ts";
import type { BatchOperation, ListedKey, PutValue } from "../../client/contract/types.ts";
import { fromBase64, fromUtf8, toBytes } from "../../client/contract/wire.ts";
import { deleteKeys } from "../../client/operations/deletion.ts";
import { BULK_SHARE, type Pace } from "../../client/operations/pace.ts";
import { pagesOf } from "../../client/operations/pages.ts";
import { mayBeWritten, runBatches } from "./batches.ts";
import { chunkIn, hostMetadataIn, manifestIn } from "./chunks.ts";
import { type Connection, type ConnectionOptions, connect } from "./connection.ts";
import { ignore, inSteps } from "./failures.ts";
import {
  checkPrefix,
  contentOf,
  headOf,
  isHashed,
  nameOf,
  withoutDigest,
  wrap,
  wrappedKey,
} from "./names.ts";
import { probe, type Stat } from "./probe.ts";
import { sweep } from "./sweep.ts";
import { isOver, ttlOption } from "./ttl.ts";
import { type Stored, Values, type Write } from "./values.ts";

export const TEXT_TYPE = "text/plain; charset=utf-8";

export interface Adapter {
  /** Such as "gyre-client/keyv", for error messages. */
  readonly entryPoint: string;
  readonly defaultPrefix: string;
  /** The options that the adapter reads itself. */
  readonly options?: Known;
  /** False leaves it to an atomic namespace to refuse a value above 64 KiB. */
  readonly writesChunks?: boolean;
}

export type KeyspaceOptions = ConnectionOptions & {
  /** Put before each key. It must end with a separator such as ":", or be empty. Each adapter has its own default. */
  readonly prefix?: string | undefined;
};

/** The names of the options that an adapter adds. */
export type OwnOptions<Options> = Known<Omit<Options, keyof KeyspaceOptions>>;

export interface Entry {
  readonly key: string;
  readonly value: PutValue;
  /** Zero or less deletes the key. Undefined leaves the expiry to the namespace's default. */
  readonly ttlMs: number | undefined;
  readonly contentType?: string | undefined;
  readonly metadata?: unknown;
}

/** A "key" is the host's, and a "name" is what Gyre stores it under. Methods reject with the client's errors. */
export class Keyspace {
  readonly connection: Connection;
  readonly prefix: string;
  readonly values: Values;

  /** @throws TypeError for wrong options. */
  constructor(options: KeyspaceOptions, adapter: Adapter) {
    this.connection = connect(options, adapter.entryPoint, { prefix: true, ...adapter.options });
    this.prefix = options.prefix ?? adapter.defaultPrefix;
    checkPrefix(this.prefix, this.connection.client.prefix);
    this.values = new Values(this.connection, this.prefix, adapter.writesChunks ?? true);
  }

  /** Precedes every request. */
  open(): Promise<Connection> {
    return Promise.resolve(this.connection);
  }

  /** Also opens the keyspace. */
  async nameOf(key: string): Promise<string> {
    const name = await nameOf(this.prefix, key, this.connection.client.prefix);
    await this.open();
    return name;
  }

  async get(key: string): Promise<Stored | undefined> {
    return await this.values.read(await this.nameOf(key));
  }

  /** Does not download the value. */
  async stat(key: string): Promise<Stat | undefined> {
    const name = await this.nameOf(key);
    const probed = await probe(this.connection, name);
    if (probed === undefined) return undefined;
    const headerBytes = wrap(name, key, new Uint8Array(0)).length;
    if (probed !== "unknown" && probed.size > headerBytes)
      return { ...probed, size: probed.size - headerBytes };
    const head = await this.values.head(name);
    if (head === undefined) return undefined;
    const size = head.manifest?.bytes ?? contentOf(name, head.value.bytes).length;
    return { size, expires: head.value.expires, metadata: hostMetadataIn(head.value.metadata) };
  }

  async getText(key: string): Promise<string | undefined> {
    const stored = await this.get(key);
    return stored && fromUtf8(stored.bytes);
  }

  async getTexts(keys: readonly string[], pace?: Pace): Promise<(string | undefined)[]> {
    const names = await this.#names(keys);
    const gets = names.map((key): BatchOperation => ({ op: "get", key }));
    const found = await runBatches(await this.open(), gets, { pace });
    const texts: (string | undefined)[] = [];
    for (const name of names) {
      const { value, metadata } = found.get(name) ?? {};
      const small = value === undefined ? undefined : contentOf(name, fromBase64(value));
      const bytes = manifestIn(metadata) ? (await this.values.read(name))?.bytes : small;
      texts.push(bytes && fromUtf8(bytes));
    }
    return texts;
  }

  /** `condition` is for subclasses of the Keyv stores. The value must then fit one key. */
  async set(entry: Entry, { ifMatch }: { readonly ifMatch?: string } = {}): Promise<void> {
    const write = writeOf(await this.nameOf(entry.key), entry);
    if (write === undefined) await this.delete(entry.key);
    else if (ifMatch === undefined) await this.values.write(write);
    else {
      const { name, key, content, options } = write;
      const { client, namespace } = this.connection;
      await client.put(name, wrap(name, key, content), { ...options, ifMatch, namespace });
    }
  }

  /** Of several entries with one key the last counts. */
  async setMany(entries: readonly Entry[]): Promise<void> {
    const small: BatchOperation[] = [];
    const large: Write[] = [];
    for (const entry of new Map(entries.map((each) => [each.key, each])).values()) {
      const name = await this.nameOf(entry.key);
      const write = writeOf(name, entry);
      const value = write && wrap(name, entry.key, write.content);
      if (write === undefined || value === undefined) small.push({ op: "delete", key: name });
      else if (await this.values.needsChunks(value)) large.push(write);
      else small.push({ op: "put", key: name, value, ...write.options });
    }
    await inSteps(async (onWritten) => {
      await this.#overwrite(small, onWritten);
      for (const write of large) await this.values.write(write).then(onWritten);
    });
  }

  /** Returns whether the key existed, if the delete tells. */
  async delete(key: string): Promise<boolean | undefined> {
    return await this.values.delete(await this.nameOf(key), false);
  }

  async deleteMany(keys: readonly string[]): Promise<void> {
    const deletes = (await this.#names(keys)).map((key): BatchOperation => ({ op: "delete", key }));
    await inSteps((onWritten) => this.#overwrite(deletes, onWritten));
  }

  /** The keys that begin with `start`, page by page. */
  async *keys(start = ""): AsyncGenerator<string[], void, void> {
    for await (const page of this.#list(start)) {
      await sweep(this.connection, page).catch(ignore);
      yield await this.#keysIn(page, start);
    }
  }

  async *entries(start = ""): AsyncGenerator<[key: string, text: string], void, void> {
    const pace = this.connection.rateLimit.pace(BULK_SHARE);
    for await (const keys of this.keys(start)) {
      const texts = await this.getTexts(keys, pace);
      for (const [index, key] of keys.entries()) {
        const text = texts[index];
        if (text !== undefined) yield [key, text];
      }
    }
  }

  /** Deletes the keys that begin with `start`. Keys that are written meanwhile may stay. */
  clear(start = ""): Promise<void> {
    return inSteps((onWritten) => this.#clear(start, onWritten));
  }

  async #clear(start: string, onWritten: () => void): Promise<void> {
    const isWithin = ({ name }: ListedKey): boolean =>
      withoutDigest(name).startsWith(this.prefix + start);
    const { client, namespace, rateLimit } = this.connection;
    const pace = rateLimit.pace(BULK_SHARE);
    // A key that reads as deleted may still have a value beside its tombstone.
    for await (const page of this.#list(start, "siblings")) {
      // By name where possible, because chunks, and counters with a hashed name, do not hold their key.
      const names = page.filter(isWithin).map(({ name }) => name);
      await deleteKeys(names, {
        pace,
        refresh: (keysLeft) => rateLimit.refresh(keysLeft),
        send: async (operations) => {
          const results = await client.batch(operations, { namespace });
          if (results.some(mayBeWritten)) onWritten();
          return results;
        },
        // Reading a failed result throws its GyreError.
        onFailed: (_, result) => result.text(),
      });
      const undecided = page.filter((listed) => !isWithin(listed));
      for (const key of await this.#keysIn(undecided, start))
        await this.delete(key).then(onWritten);
    }
  }

  /** A hashed name costs a request, and has no key once its value is gone. */
  async keyOf(name: string): Promise<string | undefined> {
    if (!isHashed(name)) return name.slice(this.prefix.length);
    const head = await this.values.head(name);
    return head && wrappedKey(head.value.bytes);
  }

  async #keysIn(page: readonly ListedKey[], start: string): Promise<string[]> {
    const keys: string[] = [];
    for (const listed of page) {
      // A chunk has no key, and neither has an empty value under a hashed name.
      if (chunkIn(listed) || (isHashed(listed.name) && listed.size === 0)) continue;
      const key = await this.keyOf(listed.name);
      if (key?.startsWith(start)) keys.push(key);
    }
    return keys;
  }

  async *#list(
    start: string,
    conflict: "latest" | "siblings" = "latest",
  ): AsyncGenerator<readonly ListedKey[], void, void> {
    const { client, namespace } = await this.open();
    const options = { namespace, prefix: headOf(this.prefix + start, client.prefix), conflict };
    for await (const { keys } of pagesOf(options, (wanted) => client.listPage(wanted))) yield keys;
  }

  #names(keys: readonly string[]): Promise<string[]> {
    return Promise.all(keys.map((key) => nameOf(this.prefix, key, this.connection.client.prefix)));
  }

  async #overwrite(operations: readonly BatchOperation[], onWritten: () => void): Promise<void> {
    const connection = await this.open();
    const names = operations.map(({ key }) => key);
    await this.values.replacing(names, () =>
      runBatches(connection, operations, { onWritten }).then(() => true),
    );
  }
}

/** Undefined if the entry deletes its key. */
export function writeOf(name: string, entry: Entry): Write | undefined {
  const { key, value, ttlMs, metadata } = entry;
  if (isOver(ttlMs)) return undefined;
  const contentType = typeof value === "string" ? TEXT_TYPE : entry.contentType;
  const options = {
    ...(contentType !== undefined && { contentType }),
    ...(metadata !== undefined && { metadata }),
    ...(ttlMs !== undefined && { ttl: ttlOption(ttlMs) }),
  };
  return { name, key, content: toBytes(value), options };
}
