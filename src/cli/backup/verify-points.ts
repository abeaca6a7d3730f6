/** `gyre verify REPOSITORY`: reads every part of all restore points, or of those that one point needs. */
import { EXIT, type ExitCode } from "../kit/errors.ts";
import { counted, humanBytes, printJson, terminalName } from "../kit/output.ts";
import type { Platform } from "../kit/platform.ts";
import { startProgress } from "../kit/progress.ts";
import { readIdentities, WrongIdentityError } from "../repository/part-codec.ts";
import { type Part, type Point, partsOf } from "../repository/point.ts";
import { DamagedObjectError } from "../repository/repository.ts";
import { type ChoiceFlags, chooseChain, openRepository, storedBytes } from "./list-points.ts";
import { type Opener, readCatalog, readEntries } from "./point-records.ts";

/** What the parts of one point have shown. */
interface Checked {
  readonly faults: string[];
  /** Why only its checksums were compared: no identity was given, or this error. */
  closed: "no identity" | WrongIdentityError | null;
}

export async function verifyPoints(
  platform: Platform,
  place: string,
  flags: ChoiceFlags,
): Promise<ExitCode> {
  const repository = openRepository(platform, place, flags);
  const identities = await readIdentities(platform, flags["identity-file"]);
  let all = await repository.allPoints();
  // This also refuses a repository without any point.
  if (flags.at !== undefined || flags.point !== undefined || all.length === 0) {
    const chain = new Set<Point | null>(chooseChain(all, flags));
    all = all.filter(({ point }) => chain.has(point));
  }
  const listed = all.flatMap(({ point }) => point ?? []);
  const checked = await checkPoints(platform, { repository, identities }, listed, flags);
  const results = [...checked.values()];
  // After a change of --encrypt-to, one identity opens only some points.
  const [first] = results;
  if (first && results.every(({ closed }) => closed instanceof Error)) throw first.closed;
  const lost = new Set<string>();
  for (const { id, point, parent, fault } of all.toReversed()) {
    const isDamaged = point !== null && (checked.get(point)?.faults.length ?? 0) > 0;
    if (fault !== null || isDamaged || lost.has(parent?.id ?? "")) lost.add(id);
  }
  const points = [...checked.keys()];
  const faults = [
    ...new Set([...all.map(({ fault }) => fault), ...results.flatMap((one) => one.faults)]),
  ];
  const report: Report = {
    ...{ sound: lost.size === 0, path: place, points: points.length },
    bytes: points.reduce((sum, point) => sum + storedBytes(point), 0),
    notDecrypted: results.filter(({ closed }) => closed !== null).length,
    faults: faults.filter((fault) => fault !== null),
    lost: [...lost],
    withGaps: points.filter(({ gaps }) => gaps > 0).map(({ id }) => id),
  };
  if (flags.json === true) await printJson(platform, report);
  else await platform.stdout.write(describe(report));
  return report.sound ? EXIT.done : EXIT.failed;
}

interface Report {
  readonly sound: boolean;
  readonly path: string;
  readonly points: number;
  readonly bytes: number;
  readonly notDecrypted: number;
  readonly faults: readonly string[];
  readonly lost: readonly string[];
  readonly withGaps: readonly string[];
}

function describe({
  sound,
  path,
  points,
  bytes,
  notDecrypted,
  faults,
  lost,
  withGaps,
}: Report): string {
  const lines = [
    `${path}: ${sound ? "sound" : "DAMAGED"}: ${counted(points, "restore point")}, ${humanBytes(bytes)}`,
    ...faults.map((fault) => `  ${terminalName(fault)}`),
    !sound && `These points cannot be restored: ${lost.join(", ")}`,
    withGaps.length > 0 && `These points have gaps: ${withGaps.join(", ")}`,
    notDecrypted > 0 &&
      `Of ${counted(notDecrypted, "point")} only the checksums were compared. To decrypt them too, give their key with --identity-file.`,
  ];
  return `${lines.filter(Boolean).join("\n")}\n`;
}

/** Leaves out the points that retention has deleted meanwhile. */
async function checkPoints(
  platform: Platform,
  opener: Opener,
  points: readonly Point[],
  { json }: ChoiceFlags,
): Promise<ReadonlyMap<Point, Checked>> {
  const progress = startProgress(platform, "verify", points.flatMap(partsOf).length, json === true);
  const all = new Map<Point, Checked>();
  let done = 0;
  try {
    for (const point of points) {
      const isClosed = opener.identities === null && point.recipients.length > 0;
      const checked: Checked = { faults: [], closed: isClosed ? "no identity" : null };
      for (const part of partsOf(point)) {
        await checkPart(opener, point, part, checked);
        progress.update(++done, counted(done, "part"));
      }
      const { generation, id } = point;
      const isGone =
        checked.faults.length > 0 &&
        (await opener.repository.manifest(generation, id)) === undefined;
      if (!isGone) all.set(point, checked);
    }
  } finally {
    await progress.end(counted(done, "part"));
  }
  return all;
}

async function checkPart(
  opener: Opener,
  point: Point,
  part: Part,
  checked: Checked,
): Promise<void> {
  try {
    if (checked.closed !== null) await opener.repository.checkedPart(point, part);
    else if (part === point.catalog) await readCatalog(opener, point);
    else await readEntries(opener, point, part);
  } catch (error) {
    if (error instanceof WrongIdentityError) checked.closed = error;
    else if (error instanceof DamagedObjectError) checked.faults.push(error.message);
    else throw error;
  }
}
