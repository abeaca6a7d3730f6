/** The manifest of a restore point, and the names in a repository (docs/internals/backup-format.md). */
import * as z from "zod";
import { bytesToHex, utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { Platform } from "../../program/platform/platform.ts";

export const REPOSITORY_FILE = "repository.json";
export const POINTS_FOLDER = "points";
export const PARTS_FOLDER = "parts";
export const REPOSITORY_VERSION = 1;

const ID = /\d{8}T\d{6}\.\d{3}Z-[0-9a-f]{8}/.source;
/** Ids sort by time. A generation has the id of its full point. */
export const POINT_ID = new RegExp(`^${ID}$`);
export const MANIFEST_NAME = new RegExp(`^(${ID})\\.json$`);
const PART_NAME = new RegExp(`^${ID}\\.(?:\\d{6,}|catalog)\\.gz(?:\\.age)?$`);
/** What a write to a directory leaves behind if it is killed. */
const TEMPORARY = /\.[0-9a-f-]{36}\.tmp$/;

const count = z.int().min(0);
const id = z.string().regex(POINT_ID);
const PART = z.object({ name: z.string().regex(PART_NAME), bytes: count, sha256: z.string() });
export type Part = z.infer<typeof PART>;

const POSITION = z.object({ database: z.string(), sequence: count, atMs: count });
export type Position = z.infer<typeof POSITION>;

const CHAIN_ENTRIES = z.object({ full: count, increments: count });
/** The entries of a chain: those of its full point, and those of all its increments. */
export type ChainEntries = z.infer<typeof CHAIN_ENTRIES>;

/** It is never encrypted, so it holds no names of keys or namespaces. */
const POINT = z.object({
  gyre: z.literal("restore point"),
  version: z.literal(REPOSITORY_VERSION),
  cluster: z.string(),
  id,
  generation: id,
  /** Null for a full point. */
  parent: id.nullable(),
  startedAtMs: count,
  finishedAtMs: count,
  /** The start of the generation's full point. */
  fullAtMs: count,
  /** The number of forced layouts before the start. */
  forced: count,
  /** The processes of the members. */
  starts: z.array(z.string()).readonly(),
  /** Up to where each member's rows are in the chain. Null if the members could not tell. */
  positions: z.record(z.string(), POSITION.nullable()).nullable(),
  recipients: z.array(z.string()).readonly(),
  /** Of this point alone, deletions included. */
  entries: count,
  /** The catalog describes them. */
  gaps: count,
  /** Of an increment in a bucket: a checksum of the listing up to its parent, when that was found to be whole. */
  inventory: z.string().optional(),
  /** Of the chain up to and including this point. Points that 0.5.0 and older have written lack it. */
  chainEntries: CHAIN_ENTRIES.optional(),
  catalog: PART,
  parts: z.array(PART),
});
export type Point = z.infer<typeof POINT>;

/** A chain after one more point with `entries`. `before` is null for a full point. */
export function extendChain(before: ChainEntries | null, entries: number): ChainEntries {
  if (before === null) return { full: entries, increments: 0 };
  return { full: before.full, increments: before.increments + entries };
}

export function newPointId({ random }: Pick<Platform, "random">, atMs: number): string {
  return `${new Date(atMs).toISOString().replace(/[-:]/g, "")}-${bytesToHex(random.bytes(4))}`;
}

/** 0 for an impossible date. */
export function timeOfId(id: string): number {
  const iso = id.replace(/^(....)(..)(..)T(..)(..)(.*Z)-.*/, "$1-$2-$3T$4:$5:$6");
  const atMs = Date.parse(iso);
  return Number.isNaN(atMs) ? 0 : atMs;
}

export function manifestPath({ generation, id }: Pick<Point, "generation" | "id">): string {
  return `${POINTS_FOLDER}/${generation}/${id}.json`;
}

export function partPath(generation: string, { name }: Pick<Part, "name">): string {
  return `${PARTS_FOLDER}/${generation}/${name}`;
}

export function partsOf({ catalog, parts }: Point): readonly Part[] {
  return [catalog, ...parts];
}

/** True for a name that a backup writes into the folders of a generation. */
export function isOwnName(name: string): boolean {
  const final = name.replace(TEMPORARY, "");
  return MANIFEST_NAME.test(final) || PART_NAME.test(final);
}

export function sumOf({ sha256 }: Pick<Platform, "sha256">, bytes: Uint8Array): string {
  const sum = sha256();
  sum.update(bytes);
  return sum.hex();
}

export function encodePoint(platform: Pick<Platform, "sha256">, point: Point): Uint8Array {
  const sha256 = sumOf(platform, utf8Encode(JSON.stringify(point)));
  return utf8Encode(`${JSON.stringify({ ...point, sha256 }, null, 2)}\n`);
}

/** Null if it is altered. */
export function decodePoint(platform: Pick<Platform, "sha256">, bytes: Uint8Array): Point | null {
  return orNull(() => {
    const { sha256, ...fields } = JSON.parse(utf8Decode(bytes));
    const isIntact = sha256 === sumOf(platform, utf8Encode(JSON.stringify(fields)));
    return isIntact ? POINT.parse(fields) : null;
  });
}
