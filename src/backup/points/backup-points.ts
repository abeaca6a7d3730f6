/** `gyre backup --cluster REPOSITORY`: adds a restore point, once or on a schedule, and applies the retention. */

import { hideTokens } from "../../core/access/access-token.ts";
import { counted } from "../../core/base/counted.ts";
import { CliError, EXIT, type ExitCode, usageError } from "../../program/platform/errors.ts";
import { checkDestination } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { watchForStop } from "../../program/remote/bulk-command.ts";
import { explainClientError } from "../../program/remote/client-errors.ts";
import { parseDuration } from "../../program/text/duration.ts";
import { humanBytes, isoTime, printJson } from "../../program/text/output.ts";
import { hasFile, MANIFEST_FILE, STATE_FILE } from "../cluster/backup-files.ts";
import { inSession, type SessionFlags } from "../cluster/backup-session.ts";
import { reportSuccess } from "../cluster/complete-reads.ts";
import { describeGaps } from "../cluster/verify-backup.ts";
import { parseRecipients } from "../repository/part-codec.ts";
import { PARTS_FOLDER, POINTS_FOLDER } from "../repository/point.ts";
import type { Repository } from "../repository/repository.ts";
import { isS3 } from "../repository/s3-address.ts";
import { type AddedPoint, addPoint, type PointOptions } from "./add-point.ts";
import { openRepository, pointJson, storedBytes } from "./choose-point.ts";
import { parseKeep, pruneAfter } from "./prune.ts";

/** A timer cannot be set for longer. */
const EVERY_MAX_MS = 24 * 86_400_000;

interface PointFlags extends SessionFlags {
  readonly "allow-gaps"?: boolean | undefined;
  readonly full?: boolean | undefined;
  readonly "new-repository"?: boolean | undefined;
  readonly every?: string | undefined;
  readonly keep?: string | undefined;
  readonly "encrypt-to"?: string | undefined;
}

interface Job extends PointOptions {
  readonly repository: Repository;
  readonly flags: PointFlags;
  readonly keepMs: number | undefined;
  /** That of `--every`, or of the scheduler that runs this command. */
  readonly intervalMs: number | undefined;
}

export async function backupPoints(
  platform: Platform,
  place: string,
  flags: PointFlags,
  intervalMs: number | undefined,
): Promise<ExitCode> {
  const everyMs = parseDuration("--every", flags.every);
  if ((everyMs ?? 0) > EVERY_MAX_MS) throw usageError("Cannot use --every above 24d");
  const keepMs = parseKeep(flags.keep);
  const isFull = flags.full === true;
  const beginsRepository = flags["new-repository"] === true;
  if ((isFull || beginsRepository) && everyMs !== undefined) {
    throw usageError(
      `${isFull ? "--full" : "--new-repository"} does not go with --every. Run it once beside the schedule, which then builds on its point`,
    );
  }
  const recipients = await parseRecipients(flags["encrypt-to"]);
  // systemd does not restart a schedule that ends with a usage error.
  checkDirectory(platform, place, everyMs === undefined ? EXIT.failed : EXIT.usage);
  for (const name of isS3(place) ? [] : [MANIFEST_FILE, STATE_FILE, "gyre.db", "dev.json"]) {
    if (!(await hasFile(platform, place, name))) continue;
    throw usageError(`${place} already holds ${name}: give the repository a directory of its own`);
  }
  const stop = watchForStop(platform);
  try {
    const isStopped = (): boolean => stop.asked;
    const repository = openRepository(platform, place, flags, isStopped);
    const allowsGaps = flags["allow-gaps"] === true;
    const job = {
      repository,
      flags,
      keepMs,
      recipients,
      allowsGaps,
      isFull,
      beginsRepository,
      intervalMs: everyMs ?? intervalMs,
    };
    if (everyMs === undefined) return await runOnce(platform, job);
    await runEvery(platform, job, everyMs, isStopped);
    return EXIT.done;
  } finally {
    stop.forget();
  }
}

/** Its folders may belong to another user, who began the repository by hand. */
function checkDirectory(platform: Platform, place: string, exitCode: ExitCode): void {
  if (isS3(place)) return;
  for (const path of [place, `${place}/${POINTS_FOLDER}`, `${place}/${PARTS_FOLDER}`])
    checkDestination(platform, path, exitCode);
}

async function runOnce(platform: Platform, job: Job): Promise<ExitCode> {
  const { repository, flags, keepMs, intervalMs } = job;
  const startMs = platform.clock.monotonicMs();
  const added = await inSession(platform, flags, "No restore point was added", async (session) => {
    const result = await addPoint(session, repository, job);
    // Runs that take longer than the interval cannot keep to it.
    const tookMs = Math.ceil(platform.clock.monotonicMs() - startMs);
    if (result.gaps.length === 0)
      await reportSuccess(session, intervalMs && Math.max(intervalMs, tookMs));
    return result;
  });
  const { point, whyFull, gaps } = added;
  if (flags.json === true) await printJson(platform, { ...pointJson(point), whyFull, gaps });
  else await platform.stdout.write(describe(repository.store.name, added));
  if (keepMs !== undefined) {
    await pruneAfter(platform, repository, point, keepMs).catch((cause: Error) => {
      throw new CliError(
        `The restore point was added, but old ones were not deleted. ${cause.message}`,
        { cause },
      );
    });
  }
  return gaps.length > 0 ? EXIT.notReached : EXIT.done;
}

/** Until a stop signal. A run that takes longer than the interval delays the next one. */
async function runEvery(
  platform: Platform,
  job: Job,
  everyMs: number,
  isStopped: () => boolean,
): Promise<void> {
  const { clock } = platform;
  const log = (level: "error" | "warning", message: string): Promise<void> =>
    platform.stderr.write(`${isoTime(clock.wallMs())} ${level}: ${message}\n`, level);
  let hasWorked = false;
  while (!isStopped()) {
    const dueMs = clock.monotonicMs() + everyMs;
    try {
      // The directory was usable at the start, so its disk may come back.
      checkDirectory(platform, job.repository.store.name, EXIT.failed);
      const exitCode = await runOnce(platform, job);
      hasWorked = true;
      if (exitCode !== EXIT.done) await log("warning", "the restore point is incomplete");
    } catch (error) {
      // A wrong command line would fail for ever. It may show only once the cluster responds.
      if (!hasWorked && error instanceof CliError && error.exitCode === EXIT.usage) throw error;
      const message = hideTokens((explainClientError(error) ?? (error as Error)).message);
      await log("error", message);
    }
    if (isStopped()) return;
    const { promise: due, resolve } = Promise.withResolvers<void>();
    const timer = clock.after(Math.max(0, dueMs - clock.monotonicMs()), resolve);
    const forget = platform.onStopSignal(() => resolve());
    await due;
    timer.cancel();
    forget();
  }
}

function describe(place: string, added: AddedPoint): string {
  const { point, whyFull, gaps, isNewRepository } = added;
  const { id, entries, startedAtMs } = point;
  const what =
    whyFull === null ? counted(entries, "changed key") : `all ${counted(entries, "key")}`;
  const how = point.recipients.length > 0 ? "encrypted" : "not encrypted";
  return (
    `${place}: added the restore point ${id} with ${what}, ${humanBytes(storedBytes(point))}, ${how}\n` +
    (isNewRepository ? "It is the first point of a new repository.\n" : "") +
    (whyFull === null ? "" : `It is a full point, because ${whyFull}.\n`) +
    (describeGaps({ gaps: [...gaps], startedAtMs }) ||
      `It holds every write that was acknowledged at quorum before ${isoTime(startedAtMs)}.\n`)
  );
}
