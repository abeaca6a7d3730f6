/** `--keep`: deletes whole generations. They share no objects, so this cannot harm one that stays. */
import { isOwnName, PARTS_FOLDER, POINTS_FOLDER, type Point, timeOfId } from "./point.ts";
import { inBatches, type Repository } from "./repository.ts";

/** A generation without a manifest may be a full point that another command is still writing. */
const UNFINISHED_KEPT_MS = 7 * 24 * 3_600_000;

/**
 * Deletes the generations that began before that of `newest`, and whose last point ended more than `keepMs` ago.
 * Returns their ids. REQUIRES: `newest` is complete.
 */
export async function applyRetention(
  repository: Repository,
  newest: Point,
  keepMs: number,
  nowMs: number,
): Promise<string[]> {
  const all = new Set([
    ...(await repository.generations(POINTS_FOLDER)),
    ...(await repository.generations(PARTS_FOLDER)),
  ]);
  const deleted: string[] = [];
  for (const generation of [...all].filter((id) => id < newest.generation).sort()) {
    const [last] = await repository.pointIds(generation);
    const point = last === undefined ? null : await repository.manifest(generation, last);
    if (point && point.cluster !== newest.cluster) continue;
    const endMs =
      last === undefined
        ? timeOfId(generation) + UNFINISHED_KEPT_MS
        : (point?.finishedAtMs ?? timeOfId(last));
    if (nowMs - endMs <= keepMs) continue;
    if ((await deleteGeneration(repository, generation)) > 0) deleted.push(generation);
  }
  return deleted;
}

/** Manifests go first, and each before its parent. So every point that is still listed can be restored. */
async function deleteGeneration({ store }: Repository, generation: string): Promise<number> {
  const ownIn = async (folder: string): Promise<string[]> =>
    (await store.list(folder)).objects.filter(isOwnName).map((name) => `${folder}/${name}`);
  const [points, parts] = [`${POINTS_FOLDER}/${generation}`, `${PARTS_FOLDER}/${generation}`];
  const manifests = new Set<string>();
  for (let isMore = true; isMore; ) {
    // Another command may add a point meanwhile.
    const found = (await ownIn(points)).filter((path) => !manifests.has(path));
    for (const path of found.sort().reverse()) {
      await store.remove(path);
      manifests.add(path);
    }
    isMore = found.length > 0;
  }
  const removed = await inBatches(await ownIn(parts), (path) => store.remove(path));
  await store.removeFolder(points);
  await store.removeFolder(parts);
  return manifests.size + removed.length;
}
