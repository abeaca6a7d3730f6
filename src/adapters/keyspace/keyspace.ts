/** The keys of one adapter: those with its prefix, in a plain or an atomic namespace. */
import { pagesOf } from "../../client/pages.ts";
import { liveValues } from "../../client/responses.ts";
import type { BatchOperation, PutValue } from "../../client/types.ts";
import { type Bytes, fromBase64, toBytes } from "../../client/wire.ts";
import { runBatches } from "./batches.ts";
import { type Connection, type ConnectionOptions, connect } from "./connection.ts";
import { checkPrefix, contentOf, headOf, isHashed, nameOf, wrap, wrappedKey } from "./names.ts";
import { isOver, ttlOption } from "./ttl.ts";

export type KeyspaceOptions = ConnectionOptions & {
  /** Put before each key. It must end with a separator such as ":", or be empty. Each adapter has its own default. */
  readonly prefix?: string | undefined;
};

export interface Entry {
  readonly key: string;
  readonly value: PutValue;
  /** Zero or less deletes the key. Undefined leaves the expiry to the namespace's default. */
  readonly ttlMs: number | undefined;
}

export interface Stored {
  readonly bytes: Bytes;
  /** Unix seconds; null for never. */
  readonly expires: number | null;
}

/** A "key" is the host's, and a "name" is what Gyre stores it under. Methods reject with the client's errors. */
export class Keyspace {
  readonly connection: Connection;
  readonly prefix: string;

  /** @throws TypeError for wrong options. */
  constructor(options: KeyspaceOptions, defaultPrefix: string) {
    this.connection = connect(options);
    this.prefix = options.prefix ?? defaultPrefix;
    checkPrefix(this.prefix);
  }

  /** Precedes every request. */
  protected open(): Promise<Connection> {
    return Promise.resolve(this.connection);
  }

  async get(key: string): Promise<Stored | undefined> {
    const name = await nameOf(this.prefix, key);
    const stored = await this.#read(name);
    return stored && { bytes: contentOf(name, stored.bytes), expires: stored.expires };
  }

  async getText(key: string): Promise<string | undefined> {
    const stored = await this.get(key);
    return stored && textOf(stored.bytes);
  }

  async getTexts(keys: readonly string[]): Promise<(string | undefined)[]> {
    const names = await this.#names(keys);
    const found = await this.#each("get", names);
    return names.map((name) => {
      const value = found.get(name)?.value;
      return value === undefined ? undefined : textOf(contentOf(name, fromBase64(value)));
    });
  }

  async set(entry: Entry, condition: { readonly ifMatch?: string } = {}): Promise<void> {
    const write = await this.#write(entry);
    const { client, namespace } = await this.open();
    if (write.op === "delete") await client.delete(write.key, { namespace });
    else await client.put(write.key, write.value, { ...write, ...condition, namespace });
  }

  async setMany(entries: readonly Entry[]): Promise<void> {
    const writes = await Promise.all(entries.map((entry) => this.#write(entry)));
    await runBatches(await this.open(), writes);
  }

  async delete(key: string): Promise<void> {
    const { client, namespace } = await this.open();
    await client.delete(await nameOf(this.prefix, key), { namespace });
  }

  async deleteMany(keys: readonly string[]): Promise<void> {
    await this.#each("delete", await this.#names(keys));
  }

  /** The keys that begin with `start`, page by page. */
  async *keys(start = ""): AsyncGenerator<string[], void, void> {
    for await (const names of this.#list(start)) {
      const keys: string[] = [];
      for (const name of names) {
        const key = await this.keyOf(name);
        if (key?.startsWith(start)) keys.push(key);
      }
      yield keys;
    }
  }

  async *entries(start = ""): AsyncGenerator<[key: string, text: string], void, void> {
    for await (const keys of this.keys(start)) {
      const texts = await this.getTexts(keys);
      for (const [index, key] of keys.entries()) {
        const text = texts[index];
        if (text !== undefined) yield [key, text];
      }
    }
  }

  /** Deletes the keys that begin with `start`. Keys that are written meanwhile may stay. */
  async clear(start = ""): Promise<void> {
    // By name where possible, because a counter with a hashed name does not hold its key.
    if (start === "") for await (const names of this.#list("")) await this.#each("delete", names);
    else for await (const keys of this.keys(start)) await this.deleteMany(keys);
  }

  /** A hashed name costs a request, and has no key once its value is gone. */
  async keyOf(name: string): Promise<string | undefined> {
    if (!isHashed(name)) return name.slice(this.prefix.length);
    const stored = await this.#read(name);
    return stored && wrappedKey(stored.bytes);
  }

  async #read(name: string): Promise<Stored | undefined> {
    const { client, namespace } = await this.open();
    return liveValues(await client.get(name, { namespace, conflict: "latest", fresh: true }))[0];
  }

  async #write({ key, value, ttlMs }: Entry) {
    const name = await nameOf(this.prefix, key);
    if (isOver(ttlMs)) return { op: "delete", key: name } as const;
    return {
      op: "put",
      key: name,
      value: wrap(name, key, toBytes(value)),
      ...(typeof value === "string" && { contentType: "text/plain; charset=utf-8" }),
      ...(ttlMs !== undefined && { ttl: ttlOption(ttlMs) }),
    } as const;
  }

  async *#list(start: string): AsyncGenerator<string[], void, void> {
    const { client, namespace } = await this.open();
    const options = { namespace, prefix: headOf(this.prefix + start), conflict: "latest" } as const;
    for await (const { keys } of pagesOf(options, (wanted) => client.listPage(wanted)))
      yield keys.map(({ name }) => name);
  }

  #names(keys: readonly string[]): Promise<string[]> {
    return Promise.all(keys.map((key) => nameOf(this.prefix, key)));
  }

  async #each(op: "get" | "delete", names: readonly string[]) {
    const operations = names.map((key): BatchOperation => ({ op, key }));
    return await runBatches(await this.open(), operations);
  }
}

/** Keeps a leading byte order mark, which is part of the host's value. */
export function textOf(bytes: Bytes): string {
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
}
