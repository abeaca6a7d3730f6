/** Opens a repository, and chooses a restore point by the flags of `gyre restore` and `gyre verify`. */

import { orNull } from "../../core/base/or-null.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { type BulkFlags, retryBudgetMsOf } from "../../program/remote/bulk-command.ts";
import { timeoutMsOf } from "../../program/remote/connection.ts";
import { isoTime } from "../../program/text/output.ts";
import { hasFile } from "../cluster/backup-files.ts";
import { TIMEOUT_DEFAULT_MS } from "../cluster/backup-session.ts";
import {
  POINTS_FOLDER,
  type Point,
  partsOf,
  REPOSITORY_FILE,
  timeOfId,
} from "../repository/point.ts";
import { chainOf, type PointName, Repository } from "../repository/repository.ts";
import { isS3 } from "../repository/s3-address.ts";

export interface ChoiceFlags extends BulkFlags {
  readonly at?: string | undefined;
  readonly point?: string | undefined;
  readonly "identity-file"?: string | undefined;
}

export async function isRepository(platform: Platform, place: string): Promise<boolean> {
  if (isS3(place) || (await hasFile(platform, place, REPOSITORY_FILE))) return true;
  return await hasFile(platform, place, POINTS_FOLDER);
}

/** A command that catches stop signals passes `isStopped`, so that it does not wait for a silent bucket. */
export function openRepository(
  platform: Platform,
  place: string,
  flags: BulkFlags,
  isStopped = (): boolean => false,
): Repository {
  const stallMs = timeoutMsOf(flags) ?? TIMEOUT_DEFAULT_MS;
  const options = { retryBudgetMs: retryBudgetMsOf(flags), stallMs, isStopped };
  return new Repository(platform, place, options);
}

/** Rounded up to the second that is shown, so that `--at` with that time finds the point. */
export function endOf({ finishedAtMs }: Pick<Point, "finishedAtMs">): number {
  return Math.ceil(finishedAtMs / 1000) * 1000;
}

export function storedBytes(point: Point): number {
  return partsOf(point).reduce((sum, { bytes }) => sum + bytes, 0);
}

export function pointJson(point: Point): object {
  const { id, generation, parent, startedAtMs, finishedAtMs, entries: keys, recipients } = point;
  return {
    id,
    generation,
    parent,
    startedAtMs,
    finishedAtMs,
    complete: point.gaps === 0,
    keys,
    bytes: storedBytes(point),
    recipients,
  };
}

export interface Choice {
  /** The chosen point and its ancestors. */
  readonly chain: readonly Point[];
  /** The ids of all newer points, newest first. */
  readonly newer: readonly string[];
  /** The skipped points that would have been chosen if they had no gaps. */
  readonly withGaps: readonly string[];
}

/** Reads no generation that is older than the chosen point's. `index` is newest first. @throws CliError */
export async function choosePoint(
  repository: Repository,
  index: readonly PointName[],
  flags: ChoiceFlags,
): Promise<Choice> {
  if (flags.at !== undefined && flags.point !== undefined) {
    throw usageError("--at and --point both choose a restore point: give one of them");
  }
  const atMs = flags.at === undefined ? Number.POSITIVE_INFINITY : parseTime(flags.at);
  const advice = "`gyre backup --list` shows the restore points";
  const wanted = index.filter(({ id }) => id === (flags.point ?? id));
  const withGaps: string[] = [];
  let first: Point | null = null;
  for await (const listed of repository.points(index, wanted)) {
    const { id, point, fault } = listed;
    if (point?.gaps === 0) first = point;
    if ((point?.finishedAtMs ?? timeOfId(id)) > atMs) continue;
    if (flags.point === undefined && point !== null && point.gaps > 0) {
      withGaps.push(id);
      continue;
    }
    // A damaged point is chosen too, so that nobody gets an older one without knowing.
    if (fault !== null) {
      throw new CliError(`Cannot use ${id}, because ${fault}. ${advice} for --point`);
    }
    const newer = index.map((one) => one.id).filter((other) => other > id);
    return { chain: chainOf(listed), newer, withGaps };
  }
  if (flags.point !== undefined) {
    throw usageError(`There is no restore point ${JSON.stringify(flags.point)}. ${advice}`);
  }
  if (first === null) throw new CliError(`There is no complete restore point. ${advice}`);
  throw usageError(
    `No restore point had ended by ${isoTime(atMs)}. The first one ended at ${isoTime(endOf(first))}`,
  );
}

/** The zone is required: a restore must not depend on the settings of the machine. @throws CliError (usage) */
function parseTime(text: string): number {
  const atMs = orNull(() => Temporal.Instant.from(text).epochMilliseconds);
  if (atMs !== null) return atMs;
  throw usageError(
    `Cannot use --at ${JSON.stringify(text)}, want a time with its zone, as in 2026-03-01T09:00Z or 2026-03-01T10:00+01:00`,
  );
}
