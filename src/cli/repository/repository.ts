/** Reads and writes the manifests and parts of a repository. Objects never change, so writers need no lock. */
import { z } from "zod";
import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { orNull } from "../../core/base/or-null.ts";
import { CliError } from "../kit/errors.ts";
import type { Platform } from "../kit/platform.ts";
import { directoryStore, type ObjectStore } from "./object-store.ts";
import { type Identities, packPart, unpackPart } from "./part-codec.ts";
import {
  decodePoint,
  encodePoint,
  MANIFEST_NAME,
  manifestPath,
  PARTS_FOLDER,
  type Part,
  POINT_ID,
  POINTS_FOLDER,
  type Point,
  partPath,
  partsOf,
  REPOSITORY_FILE,
  REPOSITORY_VERSION,
  sumOf,
} from "./point.ts";
import { isS3 } from "./s3-address.ts";
import { type S3Options, S3Store } from "./s3-store.ts";

const REQUESTS_AT_ONCE = 16;
const MARKER = z.object({
  gyre: z.literal("backup repository"),
  version: z.int(),
  cluster: z.string(),
});

/** An object is missing or altered. */
export class DamagedObjectError extends CliError {}

/** A manifest that the repository lists. */
export interface Listed {
  readonly id: string;
  /** Null if the manifest is altered. */
  readonly point: Point | null;
  readonly parent: Listed | undefined;
  /** Why the manifests do not suffice to restore it. */
  readonly fault: string | null;
}

/** The point and its ancestors, newest first. REQUIRES: it has no fault. */
export function chainOf(listed: Listed): Point[] {
  const chain: Point[] = [];
  for (let one: Listed | undefined = listed; one?.point; one = one.parent) chain.push(one.point);
  return chain;
}

export class Repository {
  readonly store: ObjectStore;
  readonly #platform: Platform;

  /** @throws CliError (usage) */
  constructor(platform: Platform, place: string, options: S3Options) {
    this.#platform = platform;
    this.store = isS3(place)
      ? new S3Store(platform, place, options)
      : directoryStore(platform.files, place);
  }

  /** The id of the cluster that it belongs to; undefined if there is no repository yet. @throws CliError */
  async cluster(): Promise<string | undefined> {
    const { store } = this;
    const bytes = await store.get(REPOSITORY_FILE);
    if (bytes === undefined) return undefined;
    const marker = orNull(() => MARKER.parse(JSON.parse(utf8Decode(bytes))));
    if (marker?.version === REPOSITORY_VERSION) return marker.cluster;
    throw new CliError(
      marker === null
        ? `${store.name}/${REPOSITORY_FILE} is damaged, or not from Gyre`
        : `${store.name} has the format ${marker.version}: use the version of Gyre that wrote it`,
    );
  }

  async mark(cluster: string): Promise<void> {
    const marker = { gyre: "backup repository", version: REPOSITORY_VERSION, cluster };
    await this.store.put(REPOSITORY_FILE, utf8Encode(`${JSON.stringify(marker, null, 2)}\n`));
  }

  /** Those with objects in this folder, newest first. */
  async generations(folder: string = POINTS_FOLDER): Promise<string[]> {
    const { folders } = await this.store.list(folder);
    return folders
      .filter((name) => POINT_ID.test(name))
      .sort()
      .reverse();
  }

  /** Newest first. */
  async pointIds(generation: string): Promise<string[]> {
    const { objects } = await this.store.list(`${POINTS_FOLDER}/${generation}`);
    return objects
      .flatMap((name) => MANIFEST_NAME.exec(name)?.[1] ?? [])
      .sort()
      .reverse();
  }

  /** Null if it is altered, and undefined if it is gone. */
  async manifest(generation: string, id: string): Promise<Point | null | undefined> {
    const bytes = await this.store.get(manifestPath({ generation, id }));
    if (bytes === undefined) return undefined;
    const point = decodePoint(this.#platform, bytes);
    const isInPlace = point?.id === id && point.generation === generation;
    return isInPlace && (point.parent ?? "") < id ? point : null;
  }

  /** Newest first. */
  async pointsOf(generation: string): Promise<Listed[]> {
    const ids = (await this.pointIds(generation)).reverse();
    const points = await inBatches(ids, (id) => this.manifest(generation, id));
    const listed = new Map<string, Listed>();
    for (const [at, id] of ids.entries()) {
      const point = points[at];
      // Retention has just deleted it.
      if (point === undefined) continue;
      const parent = point?.parent ?? null;
      let fault = point === null ? `${manifestPath({ generation, id })} is altered` : null;
      const before = parent === null ? undefined : listed.get(parent);
      if (parent !== null) {
        const path = manifestPath({ generation, id: parent });
        fault = before === undefined ? `${path} is missing` : before.fault;
      }
      listed.set(id, { id, point, parent: before, fault });
    }
    return [...listed.values()].reverse();
  }

  /** Newest first. @throws CliError if this is no repository. */
  async allPoints(): Promise<Listed[]> {
    // Without its marker, a repository can still be restored.
    const isMarked = (await this.cluster()) !== undefined;
    const all: Listed[] = [];
    for (const generation of await this.generations())
      all.push(...(await this.pointsOf(generation)));
    if (all.length === 0 && !isMarked) {
      throw new CliError(`${this.store.name} is no repository of restore points`);
    }
    return all.sort((a, b) => (a.id < b.id ? 1 : -1));
  }

  /** The path of a part that is not there; undefined if all are. REQUIRES: the points are of one generation. */
  async missingPart(points: readonly Point[]): Promise<string | undefined> {
    const generation = points[0]?.generation ?? "";
    const present = new Set((await this.store.list(`${PARTS_FOLDER}/${generation}`)).objects);
    const missing = points.flatMap(partsOf).find(({ name }) => !present.has(name));
    return missing && partPath(generation, missing);
  }

  async writePart(
    { id, generation, recipients }: Pick<Point, "id" | "generation" | "recipients">,
    label: string,
    content: Uint8Array,
  ): Promise<Part> {
    const bytes = await packPart(content, recipients);
    const name = `${id}.${label}.gz${recipients.length === 0 ? "" : ".age"}`;
    await this.store.put(partPath(generation, { name }), bytes);
    return { name, bytes: bytes.length, sha256: sumOf(this.#platform, bytes) };
  }

  /** From now on the point is listed. REQUIRES: all its parts are written. */
  async writeManifest(point: Point): Promise<void> {
    await this.store.put(manifestPath(point), encodePoint(this.#platform, point));
  }

  /** The part as it is stored. @throws DamagedObjectError */
  async checkedPart({ generation }: Point, part: Part): Promise<Uint8Array> {
    const path = partPath(generation, part);
    const bytes = await this.store.get(path);
    if (bytes === undefined) throw new DamagedObjectError(`${path} is missing`);
    if (sumOf(this.#platform, bytes) === part.sha256) return bytes;
    throw new DamagedObjectError(`${path} is altered: it does not match its checksum`);
  }

  /** Passes the part's content to `parse`. @throws DamagedObjectError; CliError without a matching identity. */
  async readPart<T>(
    point: Point,
    part: Part,
    identities: Identities | null,
    parse: (content: Uint8Array) => T | Promise<T>,
  ): Promise<T> {
    const bytes = await this.checkedPart(point, part);
    try {
      return await parse(await unpackPart(bytes, point.recipients, identities));
    } catch (cause) {
      if (cause instanceof CliError) throw cause;
      const path = partPath(point.generation, part);
      throw new DamagedObjectError(`${path} is unreadable (${(cause as Error).message})`, {
        cause,
      });
    }
  }
}

/** Runs a few requests at a time. None is still running when it throws. */
export async function inBatches<T, U>(
  items: readonly T[],
  request: (item: T) => Promise<U>,
): Promise<U[]> {
  const results: U[] = [];
  for (let at = 0; at < items.length; at += REQUESTS_AT_ONCE) {
    const running = items.slice(at, at + REQUESTS_AT_ONCE).map(request);
    await Promise.allSettled(running);
    results.push(...(await Promise.all(running)));
  }
  return results;
}
