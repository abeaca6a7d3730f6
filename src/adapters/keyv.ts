/**
 * The entry point of gyre-client/keyv. Keyv 5 passes a TTL where Keyv 6 passes a time, and no number tells which it is,
 * so each version has its own store.
 */
import { wrongType } from "../client/contract/checks.ts";
import { type Entry, Keyspace, type KeyspaceOptions } from "./keyspace/keyspace.ts";

export type KeyvStoreOptions = KeyspaceOptions;
export type { Keyv5Store, Keyv6Store };

/** A store for one Keyv 6 instance. The default prefix is `keyv:`. @throws TypeError for wrong options. */
export function createKeyvStore(options: KeyvStoreOptions): Keyv6Store {
  return new Keyv6Store(options);
}

/** Like createKeyvStore, for Keyv 5, which cache-manager 7 uses. */
export function createKeyv5Store(options: KeyvStoreOptions): Keyv5Store {
  return new Keyv5Store(options);
}

abstract class Store {
  protected readonly keys: Keyspace;
  protected readonly errorListeners: ((error: unknown) => void)[] = [];
  #namespace: string | undefined;
  /** For each instance that has set a namespace, its position among the subscribers. */
  readonly #named = new Set<number>();

  constructor(options: KeyvStoreOptions) {
    this.keys = new Keyspace(options, { entryPoint: "gyre-client/keyv", defaultPrefix: "keyv:" });
  }

  /** Keyv's namespace, which Keyv sets. It becomes part of each key, and is unrelated to Gyre's namespace. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  /** @throws TypeError if another instance uses the store under another namespace. */
  set namespace(namespace: string | undefined) {
    const instance = this.errorListeners.length;
    const isOfAnother = this.#named.size > 0 && !this.#named.has(instance);
    if (isOfAnother && namespace !== this.#namespace) {
      // The refused instance is gone, and the others go on.
      this.errorListeners.pop();
      throw sharingError(this.#namespace, namespace);
    }
    if (instance > 0) this.#named.add(instance);
    this.#namespace = namespace;
  }

  /** Each Keyv instance subscribes once, just before it sets its namespace. */
  on(event: string, listener: (error: unknown) => void): this {
    if (event === "error") this.errorListeners.push(listener);
    return this;
  }

  /** Whether an instance has set no namespace, and so uses that of another. */
  protected get hasUnnamedInstance(): boolean {
    return this.#named.size > 0 && this.errorListeners.length > this.#named.size;
  }

  async has(key: string): Promise<boolean> {
    return (await this.keys.stat(this.scoped(key))) !== undefined;
  }

  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return (await this.texts(keys)).map((text) => text !== undefined);
  }

  /** Returns whether the key existed just before. */
  async delete(key: string): Promise<boolean> {
    const existed = await this.has(key);
    await this.keys.delete(this.scoped(key));
    return existed;
  }

  /** Deletes only the keys of this Keyv namespace. */
  async clear(): Promise<void> {
    await this.keys.clear(this.scope());
  }

  async *iterator(): AsyncGenerator<[key: string, value: string], void, unknown> {
    const scope = this.scope();
    for await (const [key, text] of this.keys.entries(scope))
      yield [this.restored(key.slice(scope.length)), text];
  }

  /** Colons are escaped, so that the namespace "a" does not contain "a:b". */
  protected scope(): string {
    return `${(this.namespace ?? "").replaceAll(/[%:]/g, encodeURIComponent)}:`;
  }

  protected scoped(key: string): string {
    return this.scope() + key;
  }

  /** The key that Keyv gave, from what follows the scope. */
  protected restored(rest: string): string {
    return rest;
  }

  protected texts(keys: readonly string[]): Promise<(string | undefined)[]> {
    return this.keys.getTexts(keys.map((key) => this.scoped(key)));
  }

  protected entry(key: string, value: unknown, ttlMs: number | undefined): Entry {
    if (typeof value !== "string")
      throw wrongType("a value", value, "a string. Leave Keyv's serialization on");
    return { key: this.scoped(key), value, ttlMs };
  }

  protected async deleteEach(keys: readonly string[]): Promise<boolean[]> {
    const existed = await this.hasMany(keys);
    await this.keys.deleteMany(keys.map((key) => this.scoped(key)));
    return existed;
  }
}

/** A call does not say which instance made it, so the store cannot keep them apart. */
function sharingError(one: string | undefined, other: string | undefined): TypeError {
  const [first, second] = [one, other].map((namespace) => JSON.stringify(namespace ?? ""));
  return new TypeError(
    `Cannot use one store for the namespaces ${first} and ${second}: they would share their entries. Give each Keyv its own store`,
  );
}

const ASYNC = { exists: true, methodType: "async" } as const;

class Keyv6Store extends Store {
  readonly capabilities = {
    compatible: true,
    store: "keyvStorage",
    expires: true,
    methods: {
      get: ASYNC,
      set: ASYNC,
      has: ASYNC,
      delete: ASYNC,
      clear: ASYNC,
      iterator: ASYNC,
      getMany: ASYNC,
      setMany: ASYNC,
      hasMany: ASYNC,
      deleteMany: ASYNC,
      disconnect: { exists: false, methodType: "none" },
    },
  } as const;

  /** Only Keyv 5 reads this, when it is given the store. Its TTLs would be taken for times in 1970. */
  get opts(): never {
    throw new TypeError("Cannot use createKeyvStore with Keyv 5: use createKeyv5Store");
  }

  async get(key: string): Promise<string | undefined> {
    return await this.keys.getText(this.scoped(key));
  }

  async getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    return await this.texts(keys);
  }

  /** `expires` is in ms since 1970. */
  async set(key: string, value: unknown, expires?: number): Promise<boolean> {
    await this.keys.set(this.entry(key, value, msUntil(expires)));
    return true;
  }

  async setMany(
    entries: readonly { key: string; value: unknown; expires?: number }[],
  ): Promise<boolean[]> {
    await this.keys.setMany(
      entries.map(({ key, value, expires }) => this.entry(key, value, msUntil(expires))),
    );
    return entries.map(() => true);
  }

  async deleteMany(keys: readonly string[]): Promise<boolean[]> {
    return await this.deleteEach(keys);
  }

  /** Keyv 6 tells the store nothing of a missing namespace, so that can be refused only in a call. */
  protected override scope(): string {
    if (this.hasUnnamedInstance) throw sharingError(this.namespace, undefined);
    return super.scope();
  }
}

/** Sent as a TTL, because the server refuses a time that has passed on the way, or by its own clock. */
function msUntil(expires: number | undefined): number | undefined {
  return expires === undefined ? undefined : expires - Date.now();
}

/** Marks a key of Keyv 5 that is stored whole. */
const VERBATIM = "=";

class Keyv5Store extends Store {
  /** Keyv 5 iterates only over stores whose dialect is on its fixed list. */
  readonly opts = { dialect: "etcd", url: "" };

  async get<Value = string>(key: string): Promise<Value | undefined> {
    try {
      return (await this.keys.getText(this.scoped(key))) as Value | undefined;
    } catch (error) {
      // Keyv 5 turns a failed get into a miss without an event, which would hide an outage.
      for (const listener of this.errorListeners) listener(error);
      throw error;
    }
  }

  async getMany<Value = string>(keys: readonly string[]): Promise<(Value | undefined)[]> {
    return (await this.texts(keys)) as (Value | undefined)[];
  }

  async set(key: string, value: unknown, ttlMs?: number): Promise<boolean> {
    await this.keys.set(this.entry(key, value, ttlMs ?? undefined));
    return true;
  }

  /** Keyv 5 declares the result as void, but returns it to callers who expect booleans. */
  async setMany<Result = boolean[]>(
    entries: readonly { key: string; value: unknown; ttl?: number }[],
  ): Promise<Result> {
    await this.keys.setMany(
      entries.map(({ key, value, ttl }) => this.entry(key, value, ttl ?? undefined)),
    );
    return entries.map(() => true) as Result;
  }

  async deleteMany(keys: readonly string[]): Promise<boolean> {
    return (await this.deleteEach(keys)).every(Boolean);
  }

  /** Keyv 5 puts its namespace before each key, unless `useKeyPrefix` is off. The scope has it already. */
  protected override scoped(key: string): string {
    const own = this.#ownPrefix();
    const isUsual = key.startsWith(own) && !key.startsWith(own + VERBATIM);
    return super.scoped(isUsual ? key.slice(own.length) : VERBATIM + key);
  }

  protected override restored(rest: string): string {
    return rest.startsWith(VERBATIM) ? rest.slice(VERBATIM.length) : this.#ownPrefix() + rest;
  }

  #ownPrefix(): string {
    return this.namespace ? `${this.namespace}:` : "";
  }
}
