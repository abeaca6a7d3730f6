/** `gyre prune`, and the same step after `gyre backup --keep`. It writes no object, so it works on a full bucket. */

import { CliError, EXIT, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { explainClientError } from "../../program/remote/client-errors.ts";
import { givenUrl } from "../../program/remote/connection.ts";
import { parseDuration } from "../../program/text/duration.ts";
import { inSession, type SessionFlags } from "../cluster/backup-session.ts";
import { readPositions } from "../cluster/complete-reads.ts";
import { earliestOf } from "../repository/clocks.ts";
import { refuseOtherCluster } from "../repository/find-parent.ts";
import { PARTS_FOLDER, type Point, REPOSITORY_FILE, timeOfId } from "../repository/point.ts";
import type { Repository } from "../repository/repository.ts";
import {
  deleteGeneration,
  planRetention,
  type Retention,
  type Verdict,
} from "../repository/retention.ts";
import { openRepository } from "./choose-point.ts";

interface PruneFlags extends SessionFlags {
  readonly "dry-run": boolean | undefined;
  readonly unfinished: boolean | undefined;
}

type Sized = Verdict & { readonly bytes: number };

export interface PruneReport {
  readonly dryRun: boolean;
  /** The start of the period. */
  readonly fromMs: number;
  /** Oldest first. */
  readonly generations: readonly Sized[];
}

/** @throws CliError (usage) */
export function parseKeep(text: string | undefined): number | undefined {
  const keepMs = parseDuration("--keep", text);
  if (!text?.endsWith("m")) return keepMs;
  throw usageError(
    `Cannot use --keep ${text}, which could mean minutes or months: want h or d, as in 180d`,
  );
}

/** `added` has just been written, so its end is a reading of the cluster's clock. */
export async function pruneAfter(
  platform: Platform,
  repository: Repository,
  added: Point,
  keepMs: number,
): Promise<void> {
  const nowMs = await agreedTimeMs(platform, repository, added.finishedAtMs);
  const retention = { cluster: added.cluster, keepMs, nowMs, deletesUnfinished: false };
  await deleteExpired(platform, repository, await plan(platform, repository, retention));
}

/** Deletes the generations that no time within the last `keepMs` needs. @throws CliError */
export async function pruneRepository(
  platform: Platform,
  place: string,
  keepMs: number,
  flags: PruneFlags,
): Promise<PruneReport> {
  const repository = openRepository(platform, place, flags);
  const cluster = await repository.cluster();
  if (cluster === undefined) {
    throw new CliError(`${place} is no repository of restore points: it has no ${REPOSITORY_FILE}`);
  }
  const clusterMs = await askCluster(platform, repository, cluster, flags);
  let nowMs = await agreedTimeMs(platform, repository, clusterMs);
  if (clusterMs === undefined && repository.store.timeMs() === undefined) {
    nowMs = Math.min(nowMs, await lastEndMs(repository));
    await platform.stderr.write(
      "No second clock confirms this machine's, so --keep counts back from the newest point. To count from now, name the cluster with --url\n",
    );
  }
  const deletesUnfinished = flags.unfinished === true;
  const verdicts = await plan(platform, repository, { cluster, keepMs, nowMs, deletesUnfinished });
  const generations: Sized[] = [];
  for (const verdict of verdicts.toReversed()) {
    const parts = await repository.store.inspect(`${PARTS_FOLDER}/${verdict.generation}`);
    const bytes = [...parts.values()].reduce((sum, part) => sum + (part.bytes ?? 0), 0);
    generations.push({ ...verdict, bytes });
  }
  const report = { dryRun: flags["dry-run"] === true, fromMs: nowMs - keepMs, generations };
  if (!report.dryRun) await deleteExpired(platform, repository, verdicts);
  return report;
}

/** Undefined if no cluster is named, or it does not tell. @throws CliError (usage) for another cluster. */
async function askCluster(
  platform: Platform,
  repository: Repository,
  owner: string,
  flags: SessionFlags,
): Promise<number | undefined> {
  if (givenUrl(platform, flags) === undefined) return undefined;
  return await inSession(platform, flags, "Nothing was deleted", async (session) => {
    const ask = async (): Promise<number | undefined> => {
      refuseOtherCluster(repository, owner, (await session.catalog()).clusterId);
      return (await readPositions(session)).fromMs;
    };
    const timeMs = await ask().catch(async (error: unknown) => {
      if (error instanceof CliError && error.exitCode === EXIT.usage) throw error;
      const { message } = explainClientError(error) ?? (error as Error);
      await platform.stderr.write(`warning: the cluster has not told its time: ${message}\n`);
      return undefined;
    });
    if (session.isStopped()) throw new CliError("Stopped. Nothing was deleted");
    return timeMs;
  });
}

/** REQUIRES: the repository has just been read or written, so that the bucket's time is fresh. */
async function agreedTimeMs(
  platform: Platform,
  { store }: Repository,
  cluster: number | undefined,
): Promise<number> {
  const machine = platform.clock.wallMs();
  const { nowMs, disagreement } = earliestOf({ machine, cluster, bucket: store.timeMs() });
  if (disagreement !== null) await platform.stderr.write(`warning: ${disagreement}\n`);
  return nowMs;
}

/** The last reading of the cluster's clock that the repository holds. */
async function lastEndMs(repository: Repository): Promise<number> {
  const [newest] = await repository.index();
  if (newest === undefined) return Number.POSITIVE_INFINITY;
  return (await repository.read(newest)).point?.finishedAtMs ?? timeOfId(newest.id);
}

async function plan(
  platform: Platform,
  repository: Repository,
  retention: Retention,
): Promise<Verdict[]> {
  const verdicts = await planRetention(repository, retention);
  for (const { generation, fault } of verdicts) {
    if (fault === undefined) continue;
    await platform.stderr.write(
      `warning: ${fault}. The generation ${generation} stays until a newer one is sound and older than --keep\n`,
    );
  }
  return verdicts;
}

async function deleteExpired(
  platform: Platform,
  repository: Repository,
  verdicts: readonly Verdict[],
): Promise<void> {
  let hasDeleted = false;
  for (const { generation, isKept } of verdicts.toReversed()) {
    if (isKept || (await deleteGeneration(repository, generation)) === 0) continue;
    await platform.stderr.write(`deleted the generation ${generation}, as --keep says\n`);
    hasDeleted = true;
  }
  if (!hasDeleted || repository.store.keepsVersions !== true) return;
  await platform.stderr.write(
    "warning: the bucket keeps old versions, so the deleted files take space until a lifecycle rule with NoncurrentVersionExpiration removes them. Never let a rule expire current objects\n",
  );
}
