/** What `gyre verify` prints about a cluster backup, and about restore points. */

import {
  DamagedBackupError,
  describeBackup,
  openBackup,
  summaryOf,
} from "../../backup/cluster/verify-backup.ts";
import type { ChoiceFlags } from "../../backup/points/choose-point.ts";
import { checkRepository, type Verified } from "../../backup/points/verify-points.ts";
import { counted } from "../../core/base/counted.ts";
import { EXIT, type ExitCode } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { humanBytes, printJson, terminalName } from "../../program/text/output.ts";

/** `gyre verify DIR`. */
export async function verifyBackup(
  platform: Platform,
  directory: string,
  isJson: boolean,
): Promise<ExitCode> {
  try {
    const backup = await openBackup(platform, directory);
    const manifest = await backup.check({ isQuiet: isJson, isStopped: () => false });
    if (isJson) await printJson(platform, { sound: true, ...summaryOf(directory, manifest) });
    else await platform.stdout.write(describeBackup(`${directory}: sound`, manifest));
    return EXIT.done;
  } catch (error) {
    if (!(error instanceof DamagedBackupError && isJson)) throw error;
    await printJson(platform, { sound: false, path: directory, fault: error.message });
    return EXIT.failed;
  }
}

/** `gyre verify REPOSITORY`. */
export async function verifyPoints(
  platform: Platform,
  place: string,
  flags: ChoiceFlags,
): Promise<ExitCode> {
  const verified = await checkRepository(platform, place, flags);
  const { report } = verified;
  if (flags.json === true) await printJson(platform, report);
  else await platform.stdout.write(describe(verified));
  return report.sound ? EXIT.done : EXIT.failed;
}

function describe({ report, keyFile, newest }: Verified): string {
  const { sound, path, points, bytes, notDecrypted, faults, lost, wrongKey, withGaps } = report;
  const unsound = lost.length > 0 ? "DAMAGED" : "WRONG KEY";
  const lines = [
    `${path}: ${sound ? "sound" : unsound}: ${counted(points, "restore point")}, ${humanBytes(bytes)}`,
    ...faults.map((fault) => `  ${terminalName(fault)}`),
    lost.length > 0 && `These points cannot be restored: ${lost.join(", ")}`,
    lost.some((id) => id === newest) &&
      "Later points may build on the damage. Run the backup once with --full, to begin a new generation.",
    ...wrongKey.map(
      ({ id, recipients }) =>
        `${keyFile} cannot restore ${id}, which is encrypted to ${recipients.join(", ")}`,
    ),
    withGaps.length > 0 && `These points have gaps: ${withGaps.join(", ")}`,
    notDecrypted > 0 &&
      `Of ${counted(notDecrypted, "point")} only the checksums were compared. To decrypt them too, ` +
        (keyFile === undefined
          ? "give their key with --identity-file."
          : `add their key to ${keyFile}.`),
  ];
  return `${lines.filter(Boolean).join("\n")}\n`;
}
