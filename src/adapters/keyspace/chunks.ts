/**
 * The format of a value that is too large for one atomic key (docs/internals/adapter-format.md#large-atomic-values). It
 * is cut into immutable chunks, and its own key holds a manifest as metadata, and no content. A reader ignores any that
 * was stored:
 *
 *   manifest       = {"gyre-chunks-v1": write, "gyre-chunks-replaced": [write, ...], "gyre-chunks-metadata": any}
 *   write          = {"id": id, "bytes": length}
 *   id             = hex12(ms since 1970) hex44(random)
 *   chunk name     = head "#sha256:" id hex8(index)
 *   chunk metadata = {"gyre-chunk-of": what follows head in the value's name}
 *   chunk value    = LF, and up to 65,535 bytes
 *
 * "gyre-chunks-replaced" is optional. It names the latest earlier writes, newest first, whose chunks may still exist.
 * "gyre-chunks-metadata" is optional too, and holds the host's own metadata.
 * A chunk has the form of a hashed name without a key, which listings skip.
 */
import type { BatchOperation, ListedKey } from "../../client/contract/types.ts";
import { type Bytes, fromBase64 } from "../../client/contract/wire.ts";
import { runBatches } from "./batches.ts";
import type { Connection } from "./connection.ts";
import { hashedName, headOfName, hexOf, isHashed, LINE_FEED, withoutDigest } from "./names.ts";

/** The most that a node stores under one atomic key. */
export const ATOMIC_BYTES_MAX = 64 * 1024;
/** A larger value is refused with a RangeError. Each of its chunks costs a round of consensus, also in a touch. */
export const CHUNKED_BYTES_MAX = 8 * 1024 * 1024;
/** What a manifest with all its replaced writes leaves of a key's 1,024 bytes of metadata, rounded down. */
export const CHUNKED_METADATA_BYTES_MAX = 512;
const CHUNK_BYTES = ATOMIC_BYTES_MAX - 1;
const MANIFEST = "gyre-chunks-v1";
const REPLACED = "gyre-chunks-replaced";
const HOST_METADATA = "gyre-chunks-metadata";
const OWNER = "gyre-chunk-of";
const TIME_DIGITS = 12;
const RANDOM_BYTES = 22;
const INDEX_DIGITS = 8;
const ID_DIGITS = TIME_DIGITS + 2 * RANDOM_BYTES;

export interface Manifest {
  /** New for each write, so that writers never share a chunk. */
  readonly id: string;
  readonly bytes: number;
}

/** `ttl` is in seconds, and 0 means never. `expires` is in Unix seconds. */
export type Expiry = { readonly ttl: number } | { readonly expires: number };

export function newManifest(bytes: number): Manifest {
  const random = hexOf(crypto.getRandomValues(new Uint8Array(RANDOM_BYTES)));
  return { id: Date.now().toString(16).padStart(TIME_DIGITS, "0") + random, bytes };
}

export function metadataOf(
  manifest: Manifest,
  replaced: readonly Manifest[],
  ofHost?: unknown,
): object {
  return {
    [MANIFEST]: manifest,
    ...(replaced.length > 0 && { [REPLACED]: replaced }),
    ...(ofHost !== undefined && { [HOST_METADATA]: ofHost }),
  };
}

/** The metadata that the host has given a value, large or not. */
export function hostMetadataIn(metadata: unknown): unknown {
  return manifestIn(metadata) ? Object(metadata)[HOST_METADATA] : metadata;
}

/** Whether a host's metadata would be mistaken for that of a manifest or a chunk. */
export function isReserved(metadata: unknown): boolean {
  return [MANIFEST, REPLACED, OWNER].some((name) => name in Object(metadata));
}

/** Undefined for the metadata of an ordinary value. */
export function manifestIn(metadata: unknown): Manifest | undefined {
  return parseManifest(Object(metadata)[MANIFEST]);
}

/** The current write and the replaced ones, newest first. */
export function writesIn(metadata: unknown): Manifest[] {
  const { [MANIFEST]: current, [REPLACED]: replaced } = Object(metadata);
  return [current, replaced].flat().flatMap((each) => parseManifest(each) ?? []);
}

function parseManifest(given: unknown): Manifest | undefined {
  const { id, bytes } = Object(given);
  const isValid = typeof id === "string" && Number.isInteger(bytes) && bytes > 0;
  return isValid && bytes <= CHUNKED_BYTES_MAX ? { id, bytes } : undefined;
}

export interface ListedChunk {
  readonly id: string;
  /** The name of the value that it was written for. */
  readonly owner: string;
  /** By the writer's clock. */
  readonly writtenMs: number;
}

/** Undefined for any other key. */
export function chunkIn({ name, metadata }: ListedKey): ListedChunk | undefined {
  const rest: unknown = Object(metadata)[OWNER];
  if (typeof rest !== "string" || !isHashed(name)) return undefined;
  const id = name.slice(-ID_DIGITS - INDEX_DIGITS, -INDEX_DIGITS);
  const writtenMs = Number.parseInt(id.slice(0, TIME_DIGITS), 16);
  return { id, owner: withoutDigest(name) + rest, writtenMs };
}

/** The chunks of one write. Methods reject with the client's errors, and may then have changed some chunks. */
export class Chunks {
  readonly #connection: Connection;
  readonly #bytes: number;
  readonly #names: readonly string[];
  readonly #metadata: object;

  constructor(connection: Connection, owner: string, { id, bytes }: Manifest) {
    const head = headOfName(owner, connection.client.prefix);
    this.#connection = connection;
    this.#bytes = bytes;
    this.#metadata = { [OWNER]: owner.slice(head.length) };
    this.#names = Array.from({ length: Math.ceil(bytes / CHUNK_BYTES) }, (_, index) =>
      hashedName(head, id + index.toString(16).padStart(INDEX_DIGITS, "0")),
    );
  }

  async write(content: Bytes, expiry: Expiry): Promise<void> {
    await this.#each((key, index) => {
      const part = content.subarray(index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES);
      const value = new Uint8Array(1 + part.length);
      value[0] = LINE_FEED;
      value.set(part, 1);
      return { op: "put", key, value, metadata: this.#metadata, ...expiry };
    });
  }

  /** Undefined if a chunk is missing. */
  async read(): Promise<Bytes | undefined> {
    const found = await this.#each((key) => ({ op: "get", key }));
    const content = new Uint8Array(this.#bytes);
    for (const [index, name] of this.#names.entries()) {
      const part = fromBase64(found.get(name)?.value ?? "").subarray(1);
      const offset = index * CHUNK_BYTES;
      if (part.length !== Math.min(CHUNK_BYTES, this.#bytes - offset)) return undefined;
      content.set(part, offset);
    }
    return content;
  }

  async touch(expiry: Expiry): Promise<void> {
    await this.#each((key) => ({ op: "touch", key, ...expiry }));
  }

  async delete(): Promise<void> {
    await this.#each((key) => ({ op: "delete", key }));
  }

  #each(operationOf: (name: string, index: number) => BatchOperation) {
    return runBatches(this.#connection, this.#names.map(operationOf));
  }
}
