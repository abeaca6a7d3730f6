/** Reads and writes the manifests and parts of a repository. Objects never change, so writers need no lock. */

import * as z from "zod";
import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { orNull } from "../../core/base/or-null.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { CliError, EXIT } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { directoryStore, type ObjectFacts, type ObjectStore } from "./object-store.ts";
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
/** How file systems and S3 servers say that they have no space left. They share no code for it. */
const FULL = /quota|no space|storage ?full|insufficient ?storage|cap exceeded|status 507/i;
const MARKER = z.object({
  gyre: z.literal("backup repository"),
  version: z.int(),
  cluster: z.string(),
});

export const VANISHED_ADVICE =
  "Is its disk still mounted? To begin a new repository there, run the backup once with --new-repository, and without --every";

/** An object is missing or altered. */
export class DamagedObjectError extends CliError {}

/** The store refuses to hand out an object, as when it is archived or its disk fails. */
export class UnreadableObjectError extends CliError {}

/** The name of a manifest. */
export interface PointName {
  readonly generation: string;
  readonly id: string;
  /** Why the generation cannot be listed. Its id then stands for all its points. */
  readonly unlisted?: string;
}

export type Reading =
  | { readonly point: Point; readonly fault: null }
  | { readonly point: null; readonly fault: string; readonly isGone?: boolean };

/** A manifest that the repository lists. */
export interface Listed {
  readonly id: string;
  /** Null if the manifest is altered or unreadable. */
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
  readonly #isStopped: () => boolean;
  #hasExisted = false;

  /** @throws CliError (usage) */
  constructor(platform: Platform, place: string, options: S3Options) {
    this.#platform = platform;
    this.#isStopped = options.isStopped;
    this.store = isS3(place)
      ? new S3Store(platform, place, options)
      : directoryStore(platform.files, place);
  }

  /** The id of the cluster that it belongs to; undefined if there is no repository yet. @throws CliError */
  async cluster(): Promise<string | undefined> {
    const { store } = this;
    const bytes = await this.#get(REPOSITORY_FILE);
    if (bytes === undefined) return undefined;
    this.#hasExisted = true;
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
    await this.#put(REPOSITORY_FILE, utf8Encode(`${JSON.stringify(marker, null, 2)}\n`));
    this.#hasExisted = true;
  }

  /** Call it when the marker is missing. @throws CliError if this command has seen it before. */
  refuseIfVanished(): void {
    if (!this.#hasExisted) return;
    throw new CliError(
      `No restore point was added, because the repository ${this.store.name} has vanished: its ${REPOSITORY_FILE} is gone. ` +
        VANISHED_ADVICE,
    );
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

  /** All manifests by name, newest first. It reads none of them. */
  async index(): Promise<PointName[]> {
    const names = await inBatches(await this.generations(), (generation) =>
      this.pointIds(generation).then(
        (ids): PointName[] => ids.map((id) => ({ generation, id })),
        (error: unknown) => [{ generation, id: generation, unlisted: this.#refusalOf(error) }],
      ),
    );
    return names.flat().sort((a, b) => (a.id < b.id ? 1 : -1));
  }

  /** A manifest, or what is wrong with it. */
  async read({ generation, id }: PointName): Promise<Reading> {
    const path = manifestPath({ generation, id });
    const bytes = await this.store.get(path).catch((error: unknown) => this.#refusalOf(error));
    if (typeof bytes === "string") return { point: null, fault: bytes };
    if (bytes === undefined) return { point: null, fault: `${path} is missing`, isGone: true };
    const point = decodePoint(this.#platform, bytes);
    const isInPlace = point?.id === id && point.generation === generation;
    if (isInPlace && (point.parent ?? "") < id) return { point, fault: null };
    return { point: null, fault: `${path} is altered` };
  }

  /** Retention deletes a manifest before its parts, so missing parts of such a point are no damage. */
  async isDeleted(name: PointName): Promise<boolean> {
    const reading = await this.read(name);
    return reading.point === null && reading.isGone === true;
  }

  /** Newest first. `ids` are all of the generation, if they have been listed already. */
  async pointsOf(generation: string, ids?: readonly string[]): Promise<Listed[]> {
    const oldestFirst = (ids ?? (await this.pointIds(generation))).toReversed();
    const readings = await inBatches(oldestFirst, async (id) => ({
      id,
      ...(await this.read({ generation, id })),
    }));
    const listed = new Map<string, Listed>();
    for (const reading of readings) {
      // Retention has just deleted it.
      if (reading.point === null && reading.isGone) continue;
      const { id, point } = reading;
      let { fault } = reading;
      const parent = point?.parent ?? null;
      const before = parent === null ? undefined : listed.get(parent);
      if (parent !== null) {
        const path = manifestPath({ generation, id: parent });
        fault = before === undefined ? `${path} is missing` : before.fault;
      }
      listed.set(id, { id, point, parent: before, fault });
    }
    return [...listed.values()].reverse();
  }

  /** As `index`. @throws CliError if this is no repository. */
  async checkedIndex(): Promise<PointName[]> {
    // Without its marker, a repository can still be restored.
    const marker = await this.cluster().catch((error: unknown) => {
      if (error instanceof UnreadableObjectError) return error;
      throw error;
    });
    const index = await this.index();
    if (index.length > 0 || typeof marker === "string") return index;
    throw marker ?? new CliError(`${this.store.name} is no repository of restore points`);
  }

  /** The points of `wanted`, in its order. It reads a generation only when it gets there. */
  async *points(index: readonly PointName[], wanted = index): AsyncGenerator<Listed> {
    const generations = new Map<string, ReadonlyMap<string, Listed>>();
    for (const { generation, id, unlisted } of wanted) {
      if (unlisted !== undefined) {
        yield { id, point: null, parent: undefined, fault: unlisted };
        continue;
      }
      if (!generations.has(generation)) {
        const ids = index.filter((one) => one.generation === generation).map((one) => one.id);
        const points = await this.pointsOf(generation, ids);
        generations.set(generation, new Map(points.map((one) => [one.id, one])));
      }
      const listed = generations.get(generation)?.get(id);
      if (listed !== undefined) yield listed;
    }
  }

  /** Newest first. @throws CliError if this is no repository. */
  async allPoints(): Promise<Listed[]> {
    const all: Listed[] = [];
    for await (const listed of this.points(await this.checkedIndex())) all.push(listed);
    return all;
  }

  /** As `faultyPartIn`. REQUIRES: the points are of one generation. */
  async faultyPart(points: readonly Point[]): Promise<string | undefined> {
    const generation = points[0]?.generation ?? "";
    return faultyPartIn(await this.store.inspect(`${PARTS_FOLDER}/${generation}`), points);
  }

  async writePart(
    { id, generation, recipients }: Pick<Point, "id" | "generation" | "recipients">,
    label: string,
    content: Uint8Array,
  ): Promise<Part> {
    const bytes = await packPart(content, recipients);
    const name = `${id}.${label}.gz${recipients.length === 0 ? "" : ".age"}`;
    await this.#put(partPath(generation, { name }), bytes);
    return { name, bytes: bytes.length, sha256: sumOf(this.#platform, bytes) };
  }

  /** From now on the point is listed. REQUIRES: all its parts are written. */
  async writeManifest(point: Point): Promise<void> {
    await this.#put(manifestPath(point), encodePoint(this.#platform, point));
  }

  /** The part as it is stored. @throws DamagedObjectError, UnreadableObjectError */
  async checkedPart({ generation }: Point, part: Part): Promise<Uint8Array> {
    const path = partPath(generation, part);
    const bytes = await this.#get(path);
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

  /** The message of a store's error. Rethrows an outage or a stop, which say nothing about the object. */
  #refusalOf(error: unknown): string {
    const isOutage = error instanceof CliError && error.exitCode !== EXIT.failed;
    if (isOutage || this.#isStopped()) throw error;
    return (error as Error).message;
  }

  async #get(path: string): Promise<Uint8Array | undefined> {
    return await this.store.get(path).catch((cause: unknown) => {
      throw new UnreadableObjectError(this.#refusalOf(cause), { cause });
    });
  }

  async #put(path: string, bytes: Uint8Array): Promise<void> {
    const { name } = this.store;
    await this.store.put(path, bytes).catch((cause: Error) => {
      if (!FULL.test(cause.message.replace(name, ""))) throw cause;
      throw new CliError(
        `${cause.message}. To see what a shorter retention would free, run \`gyre prune ${shellWord(name)} --keep 7d --dry-run\``,
        { cause, exitCode: cause instanceof CliError ? cause.exitCode : EXIT.failed },
      );
    });
  }
}

/** Describes the first part of `points` that is missing from the listing `present`, or has the wrong size. */
export function faultyPartIn(
  present: ReadonlyMap<string, ObjectFacts>,
  points: readonly Point[],
): string | undefined {
  for (const point of points) {
    for (const part of partsOf(point)) {
      const path = partPath(point.generation, part);
      const facts = present.get(part.name);
      if (facts === undefined) return `${path} is missing`;
      const bytes = facts.bytes ?? part.bytes;
      if (bytes === part.bytes) continue;
      return `${path} is altered: it has ${counted(bytes, "byte")} instead of ${part.bytes}`;
    }
  }
  return undefined;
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
