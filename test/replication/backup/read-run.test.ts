/** Damage in a real file that hides rows from a scan in key order, without an error. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { KEY_ORDER_START, STARTING_OVER } from "../../../src/core/records/backup-entry.ts";
import { backupPage } from "../../../src/replication/backup/backup-page.ts";
import type { BackupPage } from "../../../src/replication/backup/merge-page.ts";
import { runReader } from "../../../src/replication/backup/read-run.ts";
import { builtOnce, openTestDirectory } from "../../support/data-directories.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { LargeCluster } from "../../support/large-cluster.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";
import { FailStop, storeOver } from "../../support/store-bench.ts";

const [hasher, driver] = [await createTestHasher(), await systemDriver()];
const ROWS = 300;
const VALUE = "x".repeat(60);
let temporary: TemporaryDirectory;
let path: string;

const name = (i: number): string => `key-${String(i).padStart(5, "0")}`;
const fill = builtOnce(() => {
  const directory = openTestDirectory(driver, path);
  const bench = storeOver(hasher, directory.disk);
  for (let i = 0; i < ROWS; i++) bench.write(name(i), VALUE);
  bench.clock.endTurn();
  bench.store.close();
  directory.close();
});

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
  fill(path);
});
afterEach(() => temporary.remove());

/** Changes the table, and leaves the index as it is (https://www.sqlite.org/fileformat2.html). */
function damage(row: number, change: (file: Buffer, keyAt: number) => void): void {
  const file = readFileSync(join(path, "gyre.db"));
  for (let at = file.indexOf(name(row)); at >= 0; at = file.indexOf(name(row), at + 1))
    if (file.subarray(at, at + 250).includes(VALUE)) change(file, at);
  writeFileSync(join(path, "gyre.db"), file);
}

/** The number of keys in a backup of the file, as the only copy, or what has happened instead. */
async function backUp(): Promise<number | "starts over" | "stops for a repair"> {
  const directory = openTestDirectory(driver, path);
  const cluster = new LargeCluster(["eu"]);
  const { replication, trees } = cluster.node(0);
  const r = { ...replication, store: storeOver(hasher, directory.disk).store, runRows: 50 };
  const runs = runReader(r, trees);
  let keys = 0;
  try {
    for (let cursor: string | null = KEY_ORDER_START; cursor !== null; ) {
      const page = (await cluster.settle(backupPage(r, runs, cursor))) as BackupPage;
      if (page.cursor === STARTING_OVER.cursor) return "starts over";
      keys += page.entries.length;
      cursor = page.cursor;
    }
    return keys;
  } catch (error) {
    if (error instanceof FailStop) return "stops for a repair";
    throw error;
  } finally {
    directory.close();
  }
}

test("an intact file is backed up in key order", async () => {
  expect(await backUp()).toBe(ROWS);
});

test("a damaged value is not backed up as an intact one", async () => {
  damage(150, (file, at) => file.write("y", file.indexOf(VALUE, at)));
  expect(await backUp()).toBe("starts over");
});

const FAULTS: Readonly<Record<string, Parameters<typeof damage>[1]>> = {
  "a key that sorts too late": (file, at) => file.write("z", at),
  "a key that sorts too early": (file, at) => file.write("a", at),
  "a namespace that has become 0": (file, at) => file.writeUInt8(8, at - 8),
  "a namespace that has become a blob": (file, at) => file.writeUInt8(12, at - 8),
  "a page that has lost a row": (file, at) => {
    const cellsAt = at - (at % file.readUInt16BE(16)) + 3;
    file.writeUInt16BE(file.readUInt16BE(cellsAt) - 1, cellsAt);
  },
};

for (const [fault, change] of Object.entries(FAULTS)) {
  test.each([0, 150, ROWS - 1])(`no pass ends early after ${fault}, at row %d`, async (row) => {
    damage(row, change);
    expect([ROWS, "starts over", "stops for a repair"]).toContain(await backUp());
  });
}
