/** Prints the restore points of a repository. */
import { endOf, openRepository, pointJson, storedBytes } from "../../backup/points/choose-point.ts";
import { EXIT, type ExitCode } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { BulkFlags } from "../../program/remote/bulk-command.ts";
import { humanBytes, isoTime, printJson, table } from "../../program/text/output.ts";

/** `gyre backup --list`. It reads only the manifests. */
export async function listPoints(
  platform: Platform,
  place: string,
  flags: BulkFlags,
): Promise<ExitCode> {
  const all = (await openRepository(platform, place, flags).allPoints()).reverse();
  for (const { id, fault } of all) {
    if (fault !== null) await platform.stderr.write(`warning: left out ${id}, because ${fault}\n`);
  }
  const points = all.flatMap(({ point, fault }) => (fault === null && point) || []);
  const rows = points.map((point) => [
    point.id,
    (point.parent === null ? "full" : "changes") + (point.gaps > 0 ? ", with gaps" : ""),
    isoTime(point.startedAtMs),
    isoTime(endOf(point)),
    String(point.entries),
    humanBytes(storedBytes(point)),
    point.recipients.length > 0 ? "yes" : "no",
  ]);
  const head = ["POINT", "KIND", "BEGAN", "ENDED", "KEYS", "SIZE", "ENCRYPTED"];
  if (flags.json === true) await printJson(platform, { points: points.map(pointJson) });
  else await platform.stdout.write(rows.length > 0 ? table(head, rows) : "No restore point yet\n");
  return EXIT.done;
}
