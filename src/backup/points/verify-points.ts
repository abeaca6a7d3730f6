/** `gyre verify REPOSITORY`: reads every part of all restore points, or of those that one point needs. */

import { counted } from "../../core/base/counted.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { startProgress } from "../../program/text/progress.ts";
import { readIdentities, WrongIdentityError } from "../repository/part-codec.ts";
import { type Part, type Point, partsOf } from "../repository/point.ts";
import {
  DamagedObjectError,
  type Listed,
  type Repository,
  UnreadableObjectError,
} from "../repository/repository.ts";
import { type ChoiceFlags, choosePoint, openRepository, storedBytes } from "./choose-point.ts";
import { type Opener, readCatalog, readEntries } from "./point-records.ts";

/** What the parts of one point have shown. */
interface Checked {
  readonly faults: string[];
  /** Why only its checksums were compared: no identity was given, or this error. */
  closed: "no identity" | WrongIdentityError | null;
}

export async function checkRepository(
  platform: Platform,
  place: string,
  flags: ChoiceFlags,
): Promise<Verified> {
  const repository = openRepository(platform, place, flags);
  const identities = await readIdentities(platform, flags["identity-file"]);
  const all = await pointsToCheck(repository, flags);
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
  // A restore takes the newest complete point, or a newer one with gaps by its id.
  const needed = new Set([points[0], points.find(({ gaps }) => gaps === 0)]);
  const wrongKey = points.filter(
    (one) => needed.has(one) && checked.get(one)?.closed instanceof Error,
  );
  const faults = [
    ...new Set([...all.map(({ fault }) => fault), ...results.flatMap((one) => one.faults)]),
  ];
  const report: Report = {
    sound: lost.size === 0 && wrongKey.length === 0,
    path: place,
    points: points.length,
    bytes: points.reduce((sum, point) => sum + storedBytes(point), 0),
    notDecrypted: results.filter(({ closed }) => closed !== null).length,
    faults: faults.filter((fault) => fault !== null),
    lost: [...lost],
    wrongKey: wrongKey.map(({ id, recipients }) => ({ id, recipients })),
    withGaps: points.filter(({ gaps }) => gaps > 0).map(({ id }) => id),
  };
  return { report, keyFile: identities?.path, newest: all[0]?.id };
}

/** Newest first. */
async function pointsToCheck(repository: Repository, flags: ChoiceFlags): Promise<Listed[]> {
  if (flags.at === undefined && flags.point === undefined) {
    const all = await repository.allPoints();
    if (all.length > 0) return all;
  }
  // This also refuses a repository without any point.
  const { chain } = await choosePoint(repository, await repository.checkedIndex(), flags);
  const listed: Listed[] = [];
  for (const point of chain.toReversed()) {
    listed.push({ id: point.id, point, parent: listed.at(-1), fault: null });
  }
  return listed.reverse();
}

export interface Verified {
  readonly report: Report;
  /** The file of the identities that were tried. */
  readonly keyFile: string | undefined;
  /** The id of the newest point that was checked. */
  readonly newest: string | undefined;
}

/** What `--json` prints. */
interface Report {
  readonly sound: boolean;
  readonly path: string;
  readonly points: number;
  readonly bytes: number;
  readonly notDecrypted: number;
  readonly faults: readonly string[];
  readonly lost: readonly string[];
  /** The points that a restore would take, and that the given key does not open. */
  readonly wrongKey: readonly Pick<Point, "id" | "recipients">[];
  readonly withGaps: readonly string[];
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
      const isGone = checked.faults.length > 0 && (await opener.repository.isDeleted(point));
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
    else if (error instanceof DamagedObjectError || error instanceof UnreadableObjectError) {
      checked.faults.push(error.message);
    } else throw error;
  }
}
