/** When free pages are released in place, dropped by a renewal, or kept. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { closeSync, fstatSync, linkSync, openSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { DatabaseRenewal } from "../../../../src/storage/space/database-renewal.ts";
import { DatabaseSpace } from "../../../../src/storage/space/database-space.ts";
import { RenewableDatabase } from "../../../../src/storage/space/renewable-database.ts";
import {
  configureConnection,
  migrate,
  pragmaNumber,
} from "../../../../src/storage/tables/schema.ts";
import { appendFreePages } from "../../../support/free-pages.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { recordingLogger } from "../../../support/store-bench.ts";

const driver = await systemDriver();
const system = createSystemFiles(driver);
const LONG = 140_000;
const MIB = 2 ** 20;
const DAY_MS = 86_400_000;
const RENEWED = ["database-renewal-began", "database-renewed"];
let directory: TemporaryDirectory;
let path: string;
let database: RenewableDatabase;
let space: DatabaseSpace;
let logger: ReturnType<typeof recordingLogger>;
let disk: { bytes: number; freeBytes: number };
let nowMs: number;
let syncs: number;
let freed: string[];

function connect() {
  const opened = driver.open(path);
  configureConnection(opened, "process");
  opened.exec("PRAGMA synchronous=OFF");
  return opened;
}

beforeEach(() => {
  directory = temporaryDirectory();
  path = join(directory.path, "gyre.db");
  [nowMs, syncs, freed] = [0, 0, []];
  disk = { bytes: 1000 * MIB, freeBytes: 400 * MIB };
  logger = recordingLogger();
  database = new RenewableDatabase(connect());
  migrate(database, false);
  const files: typeof system = {
    ...system,
    syncAsync: async () => void syncs++,
    freeGradually: (name, unlink) => {
      freed.push(name);
      unlink();
    },
  };
  const parts = { files, logger, clock: { monotonicMs: () => nowMs }, freeSpace: () => disk };
  space = new DatabaseSpace(
    database,
    undefined,
    new DatabaseRenewal(database, parts, path, connect),
  );
});
afterEach(() => {
  space.close();
  directory.remove();
});

const events = () => logger.lines.map(({ event }) => event);
const freePages = () => pragmaNumber(database, "freelist_count");

function addFree(pages: number): void {
  database.renew(() => {
    appendFreePages(path, pages);
    return connect();
  });
}

function addSideRows(namespace: number, count: number): void {
  database.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})
    INSERT INTO main.aside SELECT ${namespace}, CAST(i AS BLOB), 's', i, i, x'', x'', x'00' FROM n`);
}

async function tidy(): Promise<void> {
  while (space.tidy(512)) await Promise.resolve();
}

test("a step releases fewer pages of a longer free list", () => {
  addFree(100_000);
  space.tidy(512);
  expect(freePages()).toBe(100_000 - 20);
});

test("a long free list is dropped by a renewal once it has stopped growing", async () => {
  await tidy();
  for (const pages of [LONG, 10_000, 10_000]) {
    addFree(pages);
    await tidy();
    nowMs += 60_000;
  }
  expect(events()).toEqual([]);
  await tidy();
  expect([events(), freePages()]).toEqual([RENEWED, 0]);
  expect(freed).toContain(path);
});

test("without room for a copy a long list is kept with one warning, unless the disk is nearly full", async () => {
  addFree(LONG);
  disk.freeBytes = 60 * MIB;
  expect([space.tidy(512), space.tidy(512), freePages()]).toEqual([false, false, LONG]);
  disk.freeBytes = 40 * MIB;
  expect([space.tidy(512), space.tidy(512), freePages()]).toEqual([true, true, LONG - 2]);
  disk.freeBytes = 400 * MIB;
  await tidy();
  expect(events()).toEqual(["free-pages-kept", ...RENEWED]);
});

test.each([2_000, LONG])(
  "%d pages that were needed again are kept for eight days",
  async (pages) => {
    addFree(pages);
    await tidy();
    await tidy();
    addFree(pages);
    for (; nowMs <= 8 * DAY_MS; nowMs += DAY_MS) await tidy();
    expect(freePages()).toBeGreaterThanOrEqual(pages);
    await tidy();
    expect(freePages()).toBeLessThan(256);
  },
);

test("a part of the regrown space returns eight days after its last use", async () => {
  const fill = "INSERT INTO meta VALUES ('a', x'', zeroblob(8e6)), ('b', x'', zeroblob(5e6))";
  for (const sql of [fill, "DELETE FROM meta", fill, "", "DELETE FROM meta WHERE name = 'b'"]) {
    nowMs += DAY_MS;
    if (sql !== "") database.exec(sql);
    await tidy();
  }
  for (; nowMs <= 12 * DAY_MS; nowMs += DAY_MS) await tidy();
  expect(freePages()).toBeGreaterThan(1_200);
  await tidy();
  expect(freePages()).toBeLessThan(256);
});

test("a renewal in the smallest steps ends although rows are appended steadily", async () => {
  addSideRows(0, 1_000);
  addFree(LONG);
  for (let step = 1; step < 40 && space.tidy(4); await Promise.resolve()) addSideRows(step++, 300);
  expect(events()).toEqual(RENEWED);
});

test("under steady churn the file shrinks once, and again only on a nearly full disk", async () => {
  const hasShrunk: boolean[] = [];
  for (; nowMs < 35 * DAY_MS; nowMs += 7 * DAY_MS) {
    database.exec("INSERT INTO meta VALUES ('m', x'', zeroblob(5000000))");
    await tidy();
    database.exec("DELETE FROM meta");
    await tidy();
    hasShrunk.push(freePages() < 1000);
  }
  expect(hasShrunk).toEqual([true, false, false, false, false]);
  [nowMs, disk.freeBytes] = [29 * DAY_MS, MIB];
  expect(space.tidy(1)).toBe(true);
});

test.each([
  [[600, 300, 10], 3],
  [[600, 600, 600], 2],
])(
  "background fsyncs beside %j changes repeat while they shorten the last one",
  async (changes, expected) => {
    addSideRows(0, 1_000);
    addFree(LONG);
    for (let seen = 0; space.tidy(512); await Promise.resolve())
      if (syncs > seen) addSideRows(syncs, changes[seen++] ?? 1);
    expect([events(), syncs]).toEqual([RENEWED, expected]);
  },
);

test("a copy that lacks a side row is discarded", async () => {
  addSideRows(0, 1_500);
  addFree(LONG);
  while (space.tidy(512)) {
    database.exec("DELETE FROM smaller.aside WHERE place = 1400");
    await Promise.resolve();
  }
  expect(events().slice(0, 2)).toEqual(["database-renewal-began", "database-not-renewed"]);
  expect(freed).toContain(`${path}.smaller`);
  nowMs += 7 * DAY_MS;
  expect(space.tidy(512)).toBe(false);
});

test("a removed file is freed in the background, unless it has another name or its removal failed", async () => {
  const [failed = 0, linked = 0, removed = 0] = ["failed", "linked", "removed"].map((name) => {
    const file = openSync(path + name, "w");
    truncateSync(path + name, 13 * MIB);
    return file;
  });
  linkSync(`${path}linked`, `${path}link`);
  const fail = (): void => {
    system.remove(`${path}failed`);
    throw new Error("injected");
  };
  expect(() => system.freeGradually(`${path}failed`, fail)).toThrow("injected");
  for (const name of [`${path}linked`, `${path}removed`])
    system.freeGradually(name, () => system.remove(name));
  expect(fstatSync(removed).size).toBeGreaterThan(8 * MIB);
  while (fstatSync(removed).size > MIB) await new Promise((resolve) => setImmediate(resolve));
  expect([fstatSync(failed).size, fstatSync(linked).size]).toEqual([13 * MIB, 13 * MIB]);
  for (const file of [failed, linked, removed]) closeSync(file);
});
