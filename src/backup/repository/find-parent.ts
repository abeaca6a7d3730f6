/** Finds the point that a backup builds on, and checks that all objects of its chain are in place. */

import { utf8Encode } from "../../core/base/bytes.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { ObjectFacts } from "./object-store.ts";
import {
  type ChainEntries,
  PARTS_FOLDER,
  POINTS_FOLDER,
  type Point,
  sumOf,
  timeOfId,
} from "./point.ts";
import { chainOf, faultyPartIn, type Repository } from "./repository.ts";
import type { Parent } from "./take-point.ts";

/** What the repository holds before a new point. */
export interface Past {
  /** The newest complete point, or why there is none to build on. */
  readonly parent: (Point & Parent) | string;
  /** For the manifest of an increment. */
  readonly inventory?: string | undefined;
  /** Ids stay in order even if a clock has gone back. 0 if there is no point. */
  readonly idAfterMs: number;
}

export interface Wanted {
  readonly cluster: string;
  readonly recipients: readonly string[];
  readonly isFull: boolean;
}

type Hashing = Pick<Platform, "sha256">;

/** @throws CliError (usage) if the repository is another cluster's, or would lose its encryption. */
export async function findParent(
  platform: Hashing,
  repository: Repository,
  wanted: Wanted,
): Promise<Past> {
  let idAfterMs = 0;
  let firstFault: string | null = null;
  for (const generation of await repository.generations()) {
    for (const id of await repository.pointIds(generation)) {
      idAfterMs = Math.max(idAfterMs, timeOfId(id));
      const { point, fault } = await repository.read({ generation, id });
      firstFault ??= fault;
      if (point === null) continue;
      refuseOtherCluster(repository, point.cluster, wanted.cluster);
      if (point.recipients.length > 0 && wanted.recipients.length === 0) {
        throw encrypted(repository, point.recipients.join(","));
      }
      const whyFull = wanted.isFull ? "--full was given" : firstFault;
      if (whyFull !== null) return { parent: whyFull, idAfterMs };
      return { ...(await buildOn(platform, repository, point, wanted)), idAfterMs };
    }
    // No manifest of this generation can tell whether it is encrypted.
    if (firstFault === null || wanted.recipients.length > 0) continue;
    const { objects } = await repository.store.list(`${PARTS_FOLDER}/${generation}`);
    if (objects.some((name) => name.endsWith(".age"))) throw encrypted(repository, "KEYS");
  }
  return { parent: firstFault ?? "there is no complete point yet", idAfterMs };
}

/** @throws CliError (usage) */
export function refuseOtherCluster({ store }: Repository, owner: string, cluster: string): void {
  if (owner === cluster) return;
  throw usageError(
    `${store.name} holds the restore points of the cluster ${owner}, and this is the cluster ${cluster}. ` +
      "Nothing was changed. Check --url, or give this cluster a place of its own",
  );
}

function encrypted({ store }: Repository, keys: string): Error {
  return usageError(
    `${store.name} is encrypted: give --encrypt-to ${keys.split(",").map(shellWord).join(",")}, or back up to another place`,
  );
}

async function buildOn(
  platform: Hashing,
  repository: Repository,
  newest: Point,
  { recipients }: Wanted,
): Promise<Omit<Past, "idAfterMs">> {
  const { generation } = newest;
  // The parent of a point with gaps was the newest complete one.
  const id = newest.gaps === 0 ? newest.id : newest.parent;
  if (id === null) return { parent: "the last full point has gaps" };
  const { point, fault } =
    id === newest.id ? { point: newest, fault: null } : await repository.read({ generation, id });
  if (point === null) return { parent: fault };
  // One identity must open the whole chain.
  if (point.recipients.join() !== recipients.join()) return { parent: "--encrypt-to has changed" };
  const parts = await repository.store.inspect(`${PARTS_FOLDER}/${generation}`);
  const manifests = await repository.store.inspect(`${POINTS_FOLDER}/${generation}`);
  const objects = [...parts, ...manifests];
  let chain = [point];
  const isKnown =
    point.parent === null ||
    (point.chainEntries !== undefined &&
      point.inventory !== undefined &&
      point.inventory === inventoryOf(platform, objects, point.parent));
  if (!isKnown) {
    const listed = (await repository.pointsOf(generation)).find((one) => one.id === id);
    if (listed?.fault !== null) return { parent: listed?.fault ?? `${id} has been deleted` };
    chain = chainOf(listed);
  }
  const damage = faultyPartIn(parts, chain);
  if (damage !== undefined) return { parent: damage };
  const chainEntries = point.chainEntries ?? entriesOf(chain);
  return { parent: { ...point, chainEntries }, inventory: inventoryOf(platform, objects, id) };
}

/** REQUIRES: a whole chain. */
function entriesOf(chain: readonly Point[]): ChainEntries {
  const sum = (points: readonly Point[]): number =>
    points.reduce((all, { entries }) => all + entries, 0);
  return {
    full: sum(chain.filter(({ parent }) => parent === null)),
    increments: sum(chain.filter(({ parent }) => parent !== null)),
  };
}

/**
 * A checksum of what the listing shows of the objects of the points up to `lastId`. While it stays the same, a chain
 * that was whole is whole, and its manifests need not be read again. Undefined if the listing would not show that an
 * object was replaced.
 */
function inventoryOf(
  platform: Hashing,
  objects: readonly (readonly [string, ObjectFacts])[],
  lastId: string,
): string | undefined {
  const earlier = objects.filter(([name]) => name.slice(0, lastId.length) <= lastId);
  if (earlier.some(([, { tag }]) => tag === undefined)) return undefined;
  const lines = earlier.map(([name, { bytes, tag }]) => `${name} ${bytes} ${tag}\n`);
  return sumOf(platform, utf8Encode(lines.sort().join("")));
}
