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
}

/** A key's state as this process last saw it. */
interface Seen {
  readonly etag: string;
  readonly manifest: Manifest | undefined;
  /** The manifest and those that it has replaced, newest first. */
  readonly writes: readonly Manifest[];
}

/** A key at one moment. A value that has lost a chunk has a version, but is not `stored`. */
export interface Snapshot {
  readonly version: Seen | undefined;
  readonly stored: Stored | undefined;
}

export const MISSING: Snapshot = { version: undefined, stored: undefined };

/** What is stored under the name itself. */
type Head = Seen & { readonly value: GyreValue };

/** How long chunks outlive their manifest: they are written before it, and a reader may still be fetching them. */
const MARGIN_SECONDS = 60;
/**
 * How many replaced writes of a value keep their chunks for that margin. More would let frequent saves fill a quota. A
 * reader has to start again only if one more than this complete while it fetches the chunks.
 */
const REPLACED_MAX = 3;
/** Beyond this the oldest is forgotten, which leaves chunks to expire. */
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

  async read(name: string): Promise<Stored | undefined> {
    return (await this.snapshot(name)).stored;
  }

  /** A value that has lost a chunk counts as missing. An error would last until the key expired. */
  async snapshot(name: string): Promise<Snapshot> {
    let incomplete: string | undefined;
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const head = await this.head(name);
      if (head === undefined) return MISSING;
      const { value, ...version } = head;
      if (incomplete !== undefined && head.manifest?.id === incomplete)
        return { version, stored: undefined };
      const stored = await this.#assemble(name, value);
      if (stored !== undefined) return { version, stored };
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

  /** @throws RangeError for a value above the limit. */
  async write(write: Write): Promise<void> {
    const { name, key, content, options } = write;
    const value = wrap(name, key, content);
    if (await this.needsChunks(value)) {
      await this.#writeChunked(write, (manifest, ttl) => this.#switch(write, manifest, ttl));
      return;
    }
    const seen = this.#seen.get(name);
    if (seen?.manifest && (await this.swap(write, seen))) return;
    await this.replacing([name], () => this.#put(name, value, options));
  }

  /** Like `write`, but returns false unless the key has this version, or is missing if that is undefined. */
  async swap(write: Write, version: Seen | undefined): Promise<boolean> {
    const { name, key, content, options } = write;
    const value = wrap(name, key, content);
    if (await this.needsChunks(value))
      return await this.#writeChunked(write, (manifest, ttl) =>
        this.#switchFrom(version, write, manifest, ttl),
      );
    if (!(await this.#put(name, value, { ...options, ...conditionOf(version) }))) return false;
    // The write's condition proves that no `take` has received the manifest. A reader that misses a chunk starts again,
    // and finds the small value.
    await this.#deleteChunks(name, version?.writes ?? []);
    return true;
  }

  /** `commit` puts the manifest, and returns whether it has. */
  async #writeChunked(
    write: Write,
    commit: (manifest: Manifest, ttl: number) => Promise<boolean>,
  ): Promise<boolean> {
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
    const isWritten = await commit(manifest, ttl).catch(async (error) => {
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
    const { name } = write;
    for (let round = 0; round < ROUNDS_MAX; round++)
      if (await this.#switchFrom(await this.head(name), write, manifest, ttl)) return true;
    await this.#putManifest(write, manifest, [], { ttl });
    // Other writers have stopped checking too, and one may have replaced this write without knowing of it.
    const isCurrent = await this.head(name).then(
      (head) => head?.manifest?.id === manifest.id,
      ignore,
    );
    if (isCurrent === false) await this.#retire(name, manifest);
    return true;
  }

  async #switchFrom(
    version: Seen | undefined,
    write: Write,
    manifest: Manifest,
    ttl: number,
  ): Promise<boolean> {
    const writes = version?.writes ?? [];
    const options = { ttl, ...conditionOf(version) };
    if (!(await this.#putManifest(write, manifest, writes.slice(0, REPLACED_MAX), options)))
      return false;
    await this.#deleteChunks(write.name, writes.slice(REPLACED_MAX));
    return true;
  }

  #putManifest(
    { name, key, options: own }: Write,
    manifest: Manifest,
    replaced: readonly Manifest[],
    options: PutOptions,
  ): Promise<boolean> {
    const value = wrap(name, key, new Uint8Array(0));
    const metadata = metadataOf(manifest, replaced, own.metadata);
    return this.replacing([name], () => this.#put(name, value, { ...own, ...options, metadata }));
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

  /** Returns false unless the key has this version. */
  async deleteVersion(name: string, { etag, writes }: Seen): Promise<boolean> {
    const { client, namespace } = this.#connection;
    if (!(await client.delete(name, { namespace, ifMatch: etag }).catch(allowUnmet))) return false;
    await this.#deleteChunks(name, writes);
    return true;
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

  /** Returns false unless the key has this version. `ttl` as in the client. */
  async touch(name: string, ttl: number, { etag, manifest }: Seen): Promise<boolean> {
    const { client, namespace } = this.#connection;
    if (!(await client.touch(name, { namespace, ttl, ifMatch: etag }).catch(allowUnmet)))
      return false;
    if (manifest) await this.#touchChunks(name).catch(failAfterWrite);
    return true;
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
      const { start, cursor } = this.#sweepFrom ?? {
        start: headOfName(name, client.prefix) || undefined,
      };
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

function conditionOf(version: Seen | undefined): PutOptions {
  return version ? { ifMatch: version.etag } : { ifNoneMatch: "*" };
}

function seenOf(etag: string, metadata: unknown): Seen {
  return { etag, manifest: manifestIn(metadata), writes: writesIn(metadata) };
}
