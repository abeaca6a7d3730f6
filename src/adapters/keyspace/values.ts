/**
 * Reads and writes values by name. In an atomic namespace a large value is written as chunks first, and takes effect
 * with the one put of its manifest (docs/internals/adapter-format.md).
 */

import type { GyreValue, ListOptions, PutOptions } from "../../client/contract/types.ts";
import type { Bytes } from "../../client/contract/wire.ts";
import { fetchNamespace } from "../../client/operations/namespaces.ts";
import {
  ATOMIC_BYTES_MAX,
  CHUNKED_BYTES_MAX,
  Chunks,
  type Manifest,
  manifestIn,
  metadataOf,
  newManifest,
  writesIn,
} from "./chunks.ts";
import type { Connection } from "./connection.ts";
import { allowUnmet, failAfterWrite, ignore, isUncertain, statusOf } from "./failures.ts";
import { contentOf, headOfName, wrap } from "./names.ts";
import { sweep } from "./sweep.ts";

export interface Stored {
  readonly bytes: Bytes;
  readonly contentType: string;
  /** Unix seconds; null for never. */
  readonly expires: number | null;
}

export interface Write {
  readonly name: string;
  readonly key: string;
  readonly content: Bytes;
  readonly options: {
    readonly ttl?: number;
    readonly contentType?: string;
    readonly metadata?: unknown;
  };
  /** A missing key stays missing. */
  readonly onlyIfPresent?: boolean;
}

/** A key's state as this process last saw it. */
interface Seen {
  readonly etag: string;
  readonly manifest: Manifest | undefined;
  /** The manifest and those that it has replaced, newest first. */
  readonly writes: readonly Manifest[];
}

/** What is stored under the name itself. */
type Head = Seen & { readonly value: GyreValue };

/** How long chunks outlive their manifest: they are written before it, and a reader may still be fetching them. */
const MARGIN_SECONDS = 60;
/**
 * How many replaced writes of a value keep their chunks for that margin. More would let frequent saves fill a quota. A
 * reader has to start again only if one more than this complete while it fetches the chunks.
 */
const REPLACED_MAX = 3;
/** Beyond this the oldest is forgotten, which costs a touch two more requests, or leaves chunks to expire. */
const SEEN_MAX = 1_000;
/** Pages of dead keys that one write waits for. The next write continues from there. */
const SWEEP_PAGES_MAX = 8;
/** Rounds that one call may lose to concurrent writers. Then a read or a touch fails, and a write stops checking. */
const ROUNDS_MAX = 8;

export class Values {
  readonly #connection: Connection;
  readonly #prefix: string;
  readonly #seen = new Map<string, Seen>();
  readonly #writesChunks: boolean;
  #isAtomic: boolean | undefined;
  #sweepFrom: Pick<ListOptions, "start" | "cursor"> | undefined;

  /** Chunks are read whether or not they are written. */
  constructor(connection: Connection, prefix: string, writesChunks: boolean) {
    this.#connection = connection;
    this.#prefix = prefix;
    this.#writesChunks = writesChunks;
  }

  async head(name: string): Promise<Head | undefined> {
    const { client, namespace } = this.#connection;
    const got = await client.get(name, { namespace, conflict: "latest", fresh: true });
    if (got.status !== "found") return undefined;
    const seen = seenOf(got.etag, got.value.metadata);
    if (got.revision !== undefined) this.#remember(name, seen);
    return { ...seen, value: got.value };
  }

  /** A value that has lost a chunk counts as missing. An error would last until the key expired. */
  async read(name: string): Promise<Stored | undefined> {
    let incomplete: string | undefined;
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const head = await this.head(name);
      if (head === undefined) return undefined;
      if (incomplete !== undefined && head.manifest?.id === incomplete) return undefined;
      const stored = await this.#assemble(name, head.value);
      if (stored !== undefined) return stored;
      incomplete = head.manifest?.id;
    }
    throw new Error(`Cannot read a large value: it was replaced ${ROUNDS_MAX} times meanwhile`);
  }

  async #assemble(name: string, value: GyreValue): Promise<Stored | undefined> {
    const manifest = manifestIn(value.metadata);
    const bytes = manifest
      ? await this.#chunks(name, manifest).read()
      : contentOf(name, value.bytes);
    return bytes && { bytes, contentType: value.contentType, expires: value.expires };
  }

  async needsChunks(value: Bytes): Promise<boolean> {
    if (!this.#writesChunks || value.length <= ATOMIC_BYTES_MAX) return false;
    const { client, namespace } = this.#connection;
    this.#isAtomic ??= (await fetchNamespace(client, namespace, {})).kind === "atomic";
    return this.#isAtomic;
  }

  /** Returns false if `onlyIfPresent` prevented the write. @throws RangeError for a value above the limit. */
  async write(write: Write): Promise<boolean> {
    const { name, key, content, options, onlyIfPresent } = write;
    const value = wrap(name, key, content);
    if (await this.needsChunks(value)) return await this.#writeChunked(write);
    const seen = this.#seen.get(name);
    // The write's condition proves that no `take` has received the manifest. A reader that misses a chunk starts again,
    // and finds the small value.
    if (seen?.manifest && (await this.#put(name, value, { ...options, ifMatch: seen.etag }))) {
      await this.#deleteChunks(name, seen.writes);
      return true;
    }
    const condition = onlyIfPresent ? { ifMatch: "*" } : {};
    return await this.replacing([name], () => this.#put(name, value, { ...options, ...condition }));
  }

  async #writeChunked(write: Write): Promise<boolean> {
    const { client, namespace } = this.#connection;
    const { name, content, options } = write;
    if (content.length > CHUNKED_BYTES_MAX)
      throw new RangeError(
        `Cannot store ${content.length} bytes in an atomic namespace: want up to ${CHUNKED_BYTES_MAX}`,
      );
    const ttl = options.ttl ?? (await fetchNamespace(client, namespace, {})).defaultTtlSeconds ?? 0;
    const manifest = newManifest(content.length);
    const chunks = this.#chunks(name, manifest);
    try {
      await chunks.write(content, { ttl: ttl && ttl + MARGIN_SECONDS });
    } catch (error) {
      // Without a response, a delete would only wait for another timeout.
      if (statusOf(error) !== undefined) await chunks.delete().catch(ignore);
      throw error;
    }
    const isWritten = await this.#switch(write, manifest, ttl).catch(async (error) => {
      // After anything but a refusal, the manifest may still take effect.
      if (!isUncertain(error) && (statusOf(error) ?? 500) < 500)
        await chunks.delete().catch(ignore);
      throw error;
    });
    if (!isWritten) await chunks.delete().catch(ignore);
    if (ttl === 0) await this.#sweepNextPage(name).catch(ignore);
    return isWritten;
  }

  /** Conditional on what it has read, so that each of several concurrent writers knows which chunks it replaced. */
  async #switch(write: Write, manifest: Manifest, ttl: number): Promise<boolean> {
    const { name, key, onlyIfPresent } = write;
    const value = wrap(name, key, new Uint8Array(0));
    const put = (condition: PutOptions, replaced: readonly Manifest[]) => {
      const options = {
        ...write.options,
        ...condition,
        ttl,
        metadata: metadataOf(manifest, replaced, write.options.metadata),
      };
      return this.replacing([name], () => this.#put(name, value, options));
    };
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const head = await this.head(name);
      if (head === undefined && onlyIfPresent) return false;
      const writes = head?.writes ?? [];
      const condition = head ? { ifMatch: head.etag } : { ifNoneMatch: "*" };
      if (!(await put(condition, writes.slice(0, REPLACED_MAX)))) continue;
      await this.#deleteChunks(name, writes.slice(REPLACED_MAX));
      return true;
    }
    if (!(await put(onlyIfPresent ? { ifMatch: "*" } : {}, []))) return false;
    // Other writers have stopped checking too, and one may have replaced this write without knowing of it.
    const isCurrent = await this.head(name).then(
      (head) => head?.manifest?.id === manifest.id,
      ignore,
    );
    if (isCurrent === false) await this.#retire(name, manifest);
    return true;
  }

  async #put(name: string, value: Bytes, options: PutOptions): Promise<boolean> {
    const { client, namespace } = this.#connection;
    const written = await client.put(name, value, { ...options, namespace }).catch(allowUnmet);
    if (written?.etag && written.revision !== undefined)
      this.#remember(name, seenOf(written.etag, options.metadata));
    return written !== undefined;
  }

  /**
   * Runs `overwrite`, which returns whether it has overwritten or deleted the names. The chunks that they were known to
   * have before can then never be current again. They stay for a margin, for a reader or a take that is under way.
   */
  async replacing(names: readonly string[], overwrite: () => Promise<boolean>): Promise<boolean> {
    const before = names.map((name) => [name, this.#seen.get(name)] as const);
    if (!(await overwrite())) return false;
    for (const [name, seen] of before) {
      if (seen === undefined) continue;
      if (this.#seen.get(name) === seen) this.#seen.delete(name);
      if (seen.manifest) await this.#retire(name, seen.manifest);
    }
    return true;
  }

  async #retire(name: string, manifest: Manifest): Promise<void> {
    await this.#chunks(name, manifest).touch({ ttl: MARGIN_SECONDS }).catch(ignore);
  }

  /** REQUIRES: no other take can have got one of these manifests. Unlike a reader, it could not start again. */
  async #deleteChunks(name: string, writes: readonly Manifest[]): Promise<void> {
    await Promise.all(writes.map((each) => this.#chunks(name, each).delete().catch(ignore)));
  }

  /** Returns whether the key existed, or undefined if that is not known. */
  async delete(name: string, isAtomic: boolean): Promise<boolean | undefined> {
    const { client, namespace } = this.#connection;
    if (isAtomic || this.#seen.get(name)?.manifest) {
      try {
        return (await this.#take(name, () => Promise.resolve(true))) ?? false;
      } catch (error) {
        // A token that may only write can delete, but not take.
        if (statusOf(error) !== 403) throw error;
      }
    }
    await client.delete(name, { namespace });
    return undefined;
  }

  take(name: string): Promise<Stored | undefined> {
    return this.#take(name, (value) => this.#assemble(name, value));
  }

  /** Only one caller gets the manifest, and so nobody else deletes the chunks during `use`. */
  async #take<T>(name: string, use: (value: GyreValue) => Promise<T>): Promise<T | undefined> {
    const { client, namespace } = this.#connection;
    const taken = await client.take(name, { namespace });
    this.#seen.delete(name);
    if (taken === undefined) return undefined;
    const result = await use(taken).catch(failAfterWrite);
    await this.#deleteChunks(name, writesIn(taken.metadata));
    return result;
  }

  /** One request if the value is small, and unchanged since this process saw it. `ttl` as in the client. */
  async touch(name: string, ttl: number): Promise<void> {
    const { client, namespace } = this.#connection;
    const seen = this.#seen.get(name);
    if (seen !== undefined && seen.manifest === undefined) {
      const options = { namespace, ttl, ifMatch: seen.etag };
      const touched = await client.touch(name, options).catch(allowUnmet);
      if (touched) return this.#remember(name, { ...seen, etag: touched.etag });
    }
    if (await client.touch(name, { namespace, ttl }))
      await this.#touchChunks(name).catch(failAfterWrite);
  }

  /** Reads the manifest again at the end, because a concurrent touch may have given it a later expiry than ours. */
  async #touchChunks(name: string): Promise<void> {
    let done: { readonly manifest: Manifest; readonly expires: number } | undefined;
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const head = await this.head(name);
      // Our touch may have undone the retirement.
      if (done && done.manifest.id !== head?.manifest?.id) {
        await this.#retire(name, done.manifest);
        done = undefined;
      }
      if (head?.manifest === undefined) return;
      const expires = head.value.expires ?? Number.POSITIVE_INFINITY;
      if (done && expires <= done.expires + MARGIN_SECONDS / 2) return;
      const expiry = Number.isFinite(expires) ? { expires: expires + MARGIN_SECONDS } : { ttl: 0 };
      await this.#chunks(name, head.manifest).touch(expiry);
      done = { manifest: head.manifest, expires };
    }
    throw new Error(`Cannot touch a large value: it was changed ${ROUNDS_MAX} times meanwhile`);
  }

  /** Each write that could leave chunks for ever sweeps one page: first at its own key, then on around the prefix. */
  async #sweepNextPage(name: string): Promise<void> {
    const { client, namespace } = this.#connection;
    for (let pages = 0; pages < SWEEP_PAGES_MAX; pages++) {
      const { start, cursor } = this.#sweepFrom ?? { start: headOfName(name) || undefined };
      // A cursor expires, so it is tried once, and kept only while there is no later key to start from.
      this.#sweepFrom = { start };
      const page = await client.listPage({ namespace, prefix: this.#prefix, start, cursor });
      const last = page.keys.at(-1)?.name ?? start;
      if (page.complete) this.#sweepFrom = {};
      else this.#sweepFrom = last === start ? { start, cursor: page.cursor } : { start: last };
      await sweep(this.#connection, page.keys);
      if (page.complete || last !== start) return;
    }
  }

  #chunks(name: string, manifest: Manifest): Chunks {
    return new Chunks(this.#connection, name, manifest);
  }

  #remember(name: string, seen: Seen): void {
    this.#seen.delete(name);
    this.#seen.set(name, seen);
    const [oldest = name] = this.#seen.keys();
    if (this.#seen.size > SEEN_MAX) this.#seen.delete(oldest);
  }
}

function seenOf(etag: string, metadata: unknown): Seen {
  return { etag, manifest: manifestIn(metadata), writes: writesIn(metadata) };
}
