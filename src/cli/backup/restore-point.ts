/** Opens the restore point that `gyre restore REPOSITORY` is to load. It writes nothing to the repository. */
import { isoTime } from "../kit/output.ts";
import type { Platform } from "../kit/platform.ts";
import { readIdentities } from "../repository/part-codec.ts";
import type { Point } from "../repository/point.ts";
import { sumOfText } from "./backup-files.ts";
import { type ChoiceFlags, chooseChain, endOf, openRepository } from "./list-points.ts";
import { ChainBackup } from "./point-records.ts";
import type { RestoreFlags } from "./restore-cluster.ts";
import { begunSubject } from "./restore-journal.ts";
import { scopeOf } from "./restore-scope.ts";
import type { Backup } from "./verify-backup.ts";

/** @throws CliError */
export async function openPoint(
  platform: Platform,
  place: string,
  flags: ChoiceFlags & RestoreFlags,
  isStopped: () => boolean,
): Promise<Backup> {
  const repository = openRepository(platform, place, flags, isStopped);
  const identities = await readIdentities(platform, flags["identity-file"]);
  const { at, point } = flags;
  const command = JSON.stringify([repository.store.name, at, point, ...scopeOf(flags)]);
  const journal =
    flags.resume ?? `gyre-restore-${sumOfText(platform, command).slice(0, 8)}.journal`;
  const all = await repository.allPoints();
  // A restore resumes with its point, although a newer one may qualify by now.
  const subject = point === undefined ? await begunSubject(platform, journal) : "";
  const begun = all.find(({ id }) => subject.startsWith(`${id} `))?.id;
  const chain = chooseChain(all, begun === undefined ? flags : { point: begun });
  const backup = await ChainBackup.open(platform, { repository, identities }, chain, journal);
  const chosen = chain[0] as Point;
  await platform.stderr.write(
    `restore point ${chosen.id}, which began at ${isoTime(chosen.startedAtMs)} and ended at ${isoTime(endOf(chosen))}\n`,
  );
  return backup;
}
