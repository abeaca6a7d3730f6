/** `gyre verify REPOSITORY`: reads every part of all restore points, or of those that one point needs. */
import { EXIT, type ExitCode } from "../kit/errors.ts";
import { counted, humanBytes, printJson, terminalName } from "../kit/output.ts";
import type { Platform } from "../kit/platform.ts";
import { startProgress } from "../kit/progress.ts";
import { readIdentities } from "../repository/part-codec.ts";
import { type Part, type Point, partsOf } from "../repository/point.ts";
import { DamagedObjectError, type Listed } from "../repository/repository.ts";
import { type ChoiceFlags, chooseChain, openRepository, storedBytes } from "./list-points.ts";
import { type Opener, readCatalog, readEntries } from "./point-records.ts";

export async function verifyPoints(
  platform: Platform,
  place: string,
  flags: ChoiceFlags,
): Promise<ExitCode> {
  const repository = openRepository(platform, place, flags);
  const identities = await readIdentities(platform, flags["identity-file"]);
  let all = await repository.allPoints();
  const isNarrowed = flags.at !== undefined || flags.point !== undefined;
  // This also refuses a repository without any point.
  if (isNarrowed || all.length === 0) {
    const chain = chooseChain(all, flags);
    all = all.filter(({ point }) => point !== null && chain.includes(point));
  }
  const points = all.flatMap(({ point }) => point ?? []);
  const bytes = points.reduce((sum, point) => sum + storedBytes(point), 0);
  const damaged = await checkParts(platform, { repository, identities }, points, flags);
  const faults = [...new Set(all.flatMap(({ fault }) => fault ?? [])), ...damaged.values()].flat();
  const isLost = ({ fault, chain }: Listed) =>
    fault !== null || chain.some((one) => damaged.has(one));
  const lost = all
    .filter(isLost)
    .map(({ id }) => id)
    .reverse();
  const opened = identities !== null || points.every(({ recipients }) => recipients.length === 0);
  const withGaps = points.filter(({ gaps }) => gaps > 0).map(({ id }) => id);
  const sound = faults.length === 0;
  if (flags.json === true) {
    await printJson(platform, {
      sound,
      path: place,
      points: all.length,
      bytes,
      opened,
      faults,
      lost,
      withGaps,
    });
  } else {
    const lines = [
      `${place}: ${sound ? "sound" : "DAMAGED"}: ${counted(all.length, "restore point")}, ${humanBytes(bytes)}`,
      ...faults.map((fault) => `  ${terminalName(fault)}`),
      ...(sound ? [] : [`These points cannot be restored: ${lost.join(", ")}`]),
      ...(withGaps.length === 0 ? [] : [`These points have gaps: ${withGaps.join(", ")}`]),
      ...(opened
        ? []
        : ["Only the checksums were compared. To decrypt the parts too, give --identity-file."]),
    ];
    await platform.stdout.write(`${lines.join("\n")}\n`);
  }
  return sound ? EXIT.done : EXIT.failed;
}

/** The faults of each point that has any. */
async function checkParts(
  platform: Platform,
  opener: Opener,
  points: readonly Point[],
  { json }: ChoiceFlags,
): Promise<ReadonlyMap<Point, readonly string[]>> {
  const progress = startProgress(platform, "verify", points.flatMap(partsOf).length, json === true);
  const damaged = new Map<Point, readonly string[]>();
  let done = 0;
  try {
    for (const point of points) {
      for (const part of partsOf(point)) {
        await checkPart(opener, point, part).catch((error: unknown) => {
          if (!(error instanceof DamagedObjectError)) throw error;
          damaged.set(point, [...(damaged.get(point) ?? []), error.message]);
        });
        progress.update(++done, counted(done, "part"));
      }
    }
  } finally {
    await progress.end(counted(done, "part"));
  }
  return damaged;
}

function checkPart(opener: Opener, point: Point, part: Part): Promise<unknown> {
  if (opener.identities === null && point.recipients.length > 0) {
    return opener.repository.checkedPart(point, part);
  }
  return part === point.catalog ? readCatalog(opener, point) : readEntries(opener, point, part);
}
