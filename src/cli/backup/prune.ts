/** `gyre prune`, and the same step after `gyre backup --keep`. It writes no object, so it works on a full bucket. */

import { RETRY_ARG } from "../bulk/bulk-command.ts";
import type { ParsedArgs } from "../kit/arguments.ts";
import { booleanFlag, valueFlag } from "../kit/arguments.ts";
import { explainClientError } from "../kit/client-errors.ts";
import { type Command, makeCommand } from "../kit/command.ts";
import { JSON_ARG, SERVER_ARGS } from "../kit/connection.ts";
import { parseDuration } from "../kit/duration.ts";
import { CliError, EXIT, type ExitCode, usageError } from "../kit/errors.ts";
import { counted, humanBytes, isoTime, printJson, table } from "../kit/output.ts";
import { checkPath } from "../kit/paths.ts";
import type { Platform } from "../kit/platform.ts";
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
import { isS3 } from "../repository/s3-address.ts";
import { inSession } from "./backup-session.ts";
import { readPositions } from "./complete-reads.ts";
import { openRepository } from "./list-points.ts";

const ARGS = {
  repository: {
    type: "positional",
    required: true,
    description: "a directory, or s3://BUCKET/PREFIX",
  },
  keep: valueFlag("TIME", "Every time within this period stays restorable, as in 30d"),
  "dry-run": booleanFlag("Show what would be deleted, and delete nothing"),
  unfinished: booleanFlag(
    "Also delete recent unfinished full points. Only while no backup is running",
  ),
  ...SERVER_ARGS,
  url: { ...SERVER_ARGS.url, description: "Also consult the clock of this cluster (GYRE_URL)" },
  "timeout-ms": {
    ...SERVER_ARGS["timeout-ms"],
    description: "How long to wait for a silent bucket or node (default: 120000)",
  },
  ...RETRY_ARG,
  ...JSON_ARG,
} as const;

type Flags = ParsedArgs<typeof ARGS>;

export function pruneCommand(platform: Platform): Command {
  return makeCommand({
    name: "prune",
    description: "Delete old restore points from a repository",
    examples: ["gyre prune s3://backups/gyre --keep 30d --dry-run"],
    args: ARGS,
    run: (args) => prune(platform, args.repository, args),
  });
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

async function prune(platform: Platform, place: string, flags: Flags): Promise<ExitCode> {
  const keepMs = parseKeep(flags.keep);
  if (keepMs === undefined) throw usageError("Missing --keep: the period to keep, as in 30d");
  if (!isS3(place)) await checkPath(platform, "REPOSITORY", place);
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
  if (flags.json === true) await printJson(platform, report);
  else await platform.stdout.write(describe(report));
  return EXIT.done;
}

/** Undefined if no cluster is named, or it does not tell. @throws CliError (usage) for another cluster. */
async function askCluster(
  platform: Platform,
  repository: Repository,
  owner: string,
  flags: Flags,
): Promise<number | undefined> {
  if (flags.url === undefined && !platform.environment["GYRE_URL"]) return undefined;
  return await inSession(platform, flags, "Nothing was deleted", async (session) => {
    const ask = async (): Promise<number | undefined> => {
      refuseOtherCluster(repository, owner, (await session.catalog()).clusterId);
      return (await readPositions(session))?.fromMs;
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

type Sized = Verdict & { readonly bytes: number };

interface Report {
  readonly dryRun: boolean;
  /** The start of the period. */
  readonly fromMs: number;
  /** Oldest first. */
  readonly generations: readonly Sized[];
}

function describe({ dryRun, fromMs, generations }: Report): string {
  const rows = generations.map(({ generation, bytes, isKept, reason }) => [
    generation,
    humanBytes(bytes),
    isKept ? "keep" : "delete",
    reason,
  ]);
  const expired = generations.filter(({ isKept }) => !isKept);
  const size = humanBytes(expired.reduce((sum, { bytes }) => sum + bytes, 0));
  return (
    (rows.length > 0 ? table(["GENERATION", "SIZE", "ACTION", "REASON"], rows) : "") +
    `The period begins at ${isoTime(Math.max(0, fromMs))}. ` +
    `${dryRun ? "Without --dry-run, this would delete" : "Deleted"} ${counted(expired.length, "generation")}, ${size}.\n`
  );
}
