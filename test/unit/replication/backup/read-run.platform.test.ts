/** Damage in a real file that hides rows from a scan in key order, without an error. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { utf8Decode } from "../../../../src/core/base/bytes.ts";
import { INLINE_BYTES_MAX, SHARD_RESPONSE_MS } from "../../../../src/core/base/limits.ts";
import { KEY_ORDER_START, STARTING_OVER } from "../../../../src/core/records/backup-entry.ts";
import { backupPage } from "../../../../src/replication/backup/backup-page.ts";
import type { BackupPage } from "../../../../src/replication/backup/merge-page.ts";
import { runReader } from "../../../../src/replication/backup/read-run.ts";
import { builtOnce, openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { LargeCluster } from "../../../support/large-cluster.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { FailStop, storeOver } from "../../../support/store-bench.ts";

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

/** A node that has started on the file, as the only copy. */
function start() {
  const directory = openTestDirectory(driver, path);
  const cluster = new LargeCluster(["eu"]);
  const { replication, trees } = cluster.node(0);
  const { store, clock } = storeOver(hasher, directory.disk);
  const r = { ...replication, store, runRows: 50 };
  const runs = runReader(r, trees);
  return {
    r,
    disk: directory.disk,
    close: () => directory.close(),
    page: async (cursor: string | null): Promise<BackupPage> => {
      const page = await cluster.settle(backupPage(r, runs, cursor));
      clock.endTurn();
      return page as BackupPage;
    },
  };
}

/** The number of keys in the rest of a backup, or what has happened instead. Stops the node. */
async function backUp(
  from: string | null = KEY_ORDER_START,
  node = start(),
): Promise<number | string> {
  let keys = 0;
  try {
    for (let cursor = from; cursor !== null;) {
      const page = await node.page(cursor);
      if (page.cursor === STARTING_OVER.cursor) return "starts over";
      if (page.gaps.length > 0) return `reports a gap at ${page.gaps[0]?.key}`;
      keys += page.entries.length;
      cursor = page.cursor;
    }
    return keys;
  } catch (error) {
    if (error instanceof FailStop) return "stops for a repair";
    throw error;
  } finally {
    node.close();
  }
}

/** The cursor after 200 keys, from a node that has stopped since. */
async function interrupted(): Promise<string | null> {
  const node = start();
  let cursor: string | null = KEY_ORDER_START;
  for (let pages = 0; pages < 4; pages++) ({ cursor } = await node.page(cursor));
  node.close();
  return cursor;
}

test("an intact file is backed up in key order", async () => {
  expect(await backUp()).toBe(ROWS);
});

test("a damaged value is not backed up as an intact one", async () => {
  damage(150, (file, at) => file.write("y", file.indexOf(VALUE, at)));
  expect(await backUp()).toBe(`reports a gap at ${name(150)}`);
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

test("a backup goes on after a restart", async () => {
  expect(await backUp(await interrupted())).toBe(ROWS - 200);
});

test("pages are empty while a restarted node counts its earlier rows", async () => {
  const [cursor, node] = [await interrupted(), start()];
  let nowMs = 0;
  const monotonicMs = (): number => ++nowMs * (SHARD_RESPONSE_MS / 2);
  node.r.env = { ...node.r.env, clock: Object.assign(Object.create(null), { monotonicMs }) };
  const page = await node.page(cursor);
  expect(page).toMatchObject({ entries: [], gaps: [] });
  // Only the epoch of this start is added.
  expect(page.cursor?.replace(/~[^~]*$/, "")).toBe(cursor as string);
  expect(await backUp(cursor, node)).toBe(ROWS - 200);
});

test("a row that was hidden before a restart is missed afterwards", async () => {
  damage(150, FAULTS["a page that has lost a row"] as Parameters<typeof damage>[1]);
  expect(await backUp(await interrupted())).toBe("starts over");
});

test("a node does not vouch for pages from before a check of its database", async () => {
  const cursor = await interrupted();
  const directory = openTestDirectory(driver, path);
  directory.disk.suspect?.();
  directory.close();
  expect(await backUp(cursor)).toBe("starts over");
});

test.each([1, 2])("a row that is hidden when %d pages are read again is missed", async (pages) => {
  const node = start();
  const { cursor } = await node.page(KEY_ORDER_START);
  const second = await node.page(cursor);
  if (pages === 2) await node.page(second.cursor);
  const { scan } = node.disk;
  node.disk.scan = (range) =>
    scan({ ...range, limit: range.limit + 1 })
      .filter(({ key }) => utf8Decode(key) !== name(70))
      .slice(0, range.limit);
  expect(await backUp(cursor, node)).toBe("starts over");
});

test("on a cold disk, the bodies outside their rows are fetched ahead", async () => {
  const directory = openTestDirectory(driver, path);
  const bench = storeOver(hasher, directory.disk);
  for (const row of [7, 222]) bench.write(name(row), "x".repeat(INLINE_BYTES_MAX + 1));
  bench.clock.endTurn();
  directory.close();
  const node = start();
  const { readAhead } = node.r.store;
  const fetched: unknown[] = [];
  Object.defineProperty(readAhead, "isActive", { value: true });
  readAhead.rows = (rows, _, keyOf) => {
    fetched.push(...rows.map((row) => keyOf(row)?.text));
    return Promise.resolve();
  };
  expect(await backUp(KEY_ORDER_START, node)).toBe(ROWS);
  expect(fetched).toEqual([name(7), name(222)]);
});
