/**
 * Accumulates results over several runs of the same code. The code is identified by a digest of its source, so a commit
 * that changes only documentation keeps the totals.
 */
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { addFigures, type Figures } from "./figures.ts";
import { flagsOf, type Variant } from "./profile.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** Everything that a run depends on is imported from these files, directly or not. */
const STARTS = ["test/simulation/run-seed.ts", "runtimes/system/system-hasher.ts"];
const IMPORTED = /^(?:import|export|\} from)\s[^;]*?"(\.[^"]+\.ts)"/gm;

interface Total {
  /** The commit of the last run, for information only. */
  readonly commit: string;
  /** Seeds from the first to the last of each pair, both included, in order. */
  readonly ranges: readonly (readonly [first: number, last: number])[];
  readonly figures: Figures;
}

/** By the digest of the code and the variant. */
type Totals = Readonly<Record<string, Total>>;

/** The key of a total. */
export function nameOfTotal(digest: string, variant: Variant): string {
  return `${digest} ${flagsOf(variant).slice(1).join(" ")}`;
}

export function digestOfCode(): string {
  const hash = createHash("sha256");
  const files = new Set<string>();
  for (const start of STARTS) filesReachedFrom(join(ROOT, start), files);
  for (const path of [...files].sort()) {
    hash.update(`${relative(ROOT, path)}\n`);
    hash.update(readFileSync(path));
  }
  return hash.digest("hex").slice(0, 16);
}

/** Adds the file and all that it imports, directly or not, types included; packages are left out. */
function filesReachedFrom(file: string, known: Set<string>): void {
  if (known.has(file)) return;
  known.add(file);
  for (const [, path = ""] of readFileSync(file, "utf8").matchAll(IMPORTED)) {
    filesReachedFrom(join(dirname(file), path), known);
  }
}

export function readTotals(file: string): Totals {
  return existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Totals) : {};
}

/** The seeds in the range that have not run on this code, so that none is counted twice. */
export function freshSeeds(
  total: Pick<Total, "ranges"> | undefined,
  first: number,
  count: number,
): number[] {
  const seeds: number[] = [];
  for (let seed = first; seed < first + count; seed++) {
    if (!(total?.ranges ?? []).some(([from, to]) => seed >= from && seed <= to)) seeds.push(seed);
  }
  return seeds;
}

/** Adds a run to the file. Totals of older code are dropped: they prove nothing about this one. */
export function addToTotals(
  file: string,
  digest: string,
  variant: Variant,
  commit: string,
  seeds: readonly number[],
  figures: Figures,
): Total {
  const name = nameOfTotal(digest, variant);
  const ofThisCode = Object.entries(readTotals(file)).filter(([key]) => key.startsWith(digest));
  const totals: Totals = Object.fromEntries(ofThisCode);
  const before = totals[name];
  const total: Total = {
    commit,
    ranges: joined([...(before?.ranges ?? []), ...seeds.map((seed) => [seed, seed] as const)]),
    figures: before === undefined ? figures : addFigures(before.figures, figures),
  };
  writeFileSync(file, `${JSON.stringify({ ...totals, [name]: total }, null, 1)}\n`);
  return total;
}

function joined(
  ranges: readonly (readonly [number, number])[],
): readonly (readonly [number, number])[] {
  const all: [number, number][] = [];
  for (const [from, to] of [...ranges].sort(([a], [b]) => a - b)) {
    const last = all.at(-1);
    if (last !== undefined && from <= last[1] + 1) last[1] = Math.max(last[1], to);
    else all.push([from, to]);
  }
  return all;
}
