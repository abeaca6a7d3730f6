/**
 * The storage layer's share of `npm run campaign -- corrupt`, without processes: after many flipped bits, a database whose
 * rows have other owners is intact again within three starts. FLIP_SEEDS=500 runs more seeds.
 */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { join } from "node:path";
import process from "node:process";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { RING_POSITIONS } from "../../../../src/core/base/key.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { verifyDirectory } from "../../../../src/storage/directory/verify-directory.ts";
import { RangeScan } from "../../../../src/storage/trees/range-scan.ts";
import { builtOnce, openTestDirectory } from "../../../support/data-directories.ts";
import { flipMany } from "../../../support/harness/damage.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { FailStop, type StoreBench, storeOver, walkAsTrees } from "../../../support/store-bench.ts";

const SEEDS = Number(process.env["FLIP_SEEDS"] ?? 10);
const STARTS_MAX = 3;
const KEYS = Array.from({ length: 120 }, (_, i) => `key-${i}`);
const driver = await systemDriver();
const hasher = await createTestHasher();
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

/** Some are too large for the page of their row. */
const textOf = (key: string): string => key.repeat(key.endsWith("7") ? 300 : 20);

/** False if the process ended itself. */
function run(use: (bench: StoreBench) => void): boolean {
  const directory = openTestDirectory(driver, path, "process");
  try {
    const bench = storeOver(hasher, directory.disk, { isHeldElsewhere: () => true });
    use(bench);
    bench.store.close();
    return true;
  } catch (error) {
    if (error instanceof FailStop) return false;
    throw error;
  } finally {
    directory.abandon();
  }
}

/** Scans as the trees and the scrub do, and fetches missing rows as anti-entropy does. */
function serve({ store, values, write }: StoreBench): void {
  walkAsTrees(store, 64, KEYS.length);
  const scan = new RangeScan(store, { from: 0, to: RING_POSITIONS });
  for (let steps = 0; scan.next(64) !== null; steps++) expect(steps).toBeLessThan(KEYS.length);
  const missing = KEYS.filter((key) => typeof values(key) === "string");
  for (const key of missing) {
    try {
      write(key, textOf(key));
    } catch (error) {
      // The first write to a malformed row is refused.
      if (!(error instanceof DiskFullError)) throw error;
      write(key, textOf(key));
    }
    if (missing.length < KEYS.length) store.commitNow();
  }
  expect(KEYS.map(values)).toEqual(KEYS.map((key) => [textOf(key)]));
}

async function damage(): Promise<string[]> {
  const parts = { path, driver, hasher, files: createSystemFiles(driver) };
  const { findings } = await verifyDirectory({ ...parts, onProgress: () => Promise.resolve() });
  return findings
    .filter(({ kind }) => kind === "damage")
    .map(({ where, what }) => `${where}: ${what}`);
}

const fill = builtOnce(() => void run(serve));

/**
 * 144: the name of a meta row became NULL, and every start failed with a TypeError.
 * 278: a column's name got a capital, and every start recounted the rows in vain.
 */
const FOUND = [144, 278];

for (const seed of new Set([...FOUND, ...Array.from({ length: SEEDS }, (_, i) => i + 1)])) {
  test(`40 flipped bits are repaired within three starts, seed ${seed}`, async () => {
    fill(path);
    let draws = 0;
    flipMany(path, 40, (limit) => hasher.hash64(Buffer.from(`${seed} ${draws++}`)).hi % limit);
    let left = ["it never served"];
    for (let start = 0; start < STARTS_MAX && left.length > 0; start++) {
      if (run(serve)) left = await damage();
    }
    expect(left).toEqual([]);
  });
}
