/** Opens the restore point that `gyre restore REPOSITORY` is to load. It writes nothing to the repository. */

import { counted } from "../../core/base/counted.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { isoTime } from "../../program/text/output.ts";
import { sumOfText } from "../cluster/backup-files.ts";
import type { Backup } from "../cluster/verify-backup.ts";
import {
  type Choice,
  type ChoiceFlags,
  choosePoint,
  endOf,
  openRepository,
} from "../points/choose-point.ts";
import { ChainBackup } from "../points/point-records.ts";
import { readIdentities } from "../repository/part-codec.ts";
import type { Point } from "../repository/point.ts";
import type { RestoreFlags } from "./restore-cluster.ts";
import { begunSubject } from "./restore-journal.ts";
import { scopeOf } from "./restore-scope.ts";

/** A restore names at most this many of the points that it skips: the newest ones. */
const NAMED_MAX = 3;

/** @throws CliError */
export async function openPoint(
  platform: Platform,
  place: string,
  flags: ChoiceFlags & RestoreFlags & { readonly "only-tokens"?: boolean | undefined },
  isStopped: () => boolean,
): Promise<Backup> {
  const repository = openRepository(platform, place, flags, isStopped);
  const identities = await readIdentities(platform, flags["identity-file"]);
  const { at, point } = flags;
  const command = JSON.stringify([repository.store.name, at, point, ...scopeOf(flags)]);
  const journal =
    flags.resume ?? `gyre-restore-${sumOfText(platform, command).slice(0, 8)}.journal`;
  const index = await repository.checkedIndex();
  // A restore resumes with its point, although a newer one may qualify by now.
  // Tokens alone have no journal, and that of an unfinished restore would hide a newer point's revocations.
  const mayResume = point === undefined && flags["only-tokens"] !== true;
  const subject = mayResume ? await begunSubject(platform, journal) : "";
  const begun = index.find(({ id }) => subject.startsWith(`${id} `))?.id;
  const choice = await choosePoint(
    repository,
    index,
    begun === undefined ? flags : { point: begun },
  );
  const { chain } = choice;
  const backup = await ChainBackup.open(platform, { repository, identities }, chain, journal);
  const chosen = chain[0] as Point;
  await platform.stderr.write(
    `restore point ${chosen.id}, which began at ${isoTime(chosen.startedAtMs)} and ended at ${isoTime(endOf(chosen))}\n${describeNewer(choice)}`,
  );
  return backup;
}

function describeNewer({ newer, withGaps }: Choice): string {
  const named = (ids: readonly string[], what: string): string => {
    const more = ids.length > NAMED_MAX ? ` and ${ids.length - NAMED_MAX} more` : "";
    return `passing over ${counted(ids.length, what)}: ${ids.slice(0, NAMED_MAX).join(", ")}${more}`;
  };
  const gapped = new Set(withGaps);
  const others = newer.filter((id) => !gapped.has(id));
  return (
    (others.length > 0 ? `${named(others, "newer point")}\n` : "") +
    (withGaps.length > 0
      ? `warning: because of their gaps, ${named(withGaps, "newer point")}. They may hold later writes: --point ID restores one\n`
      : "")
  );
}
