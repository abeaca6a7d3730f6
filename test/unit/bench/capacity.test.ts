import { afterAll, expect, test } from "bun:test";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { compareCopies } from "../../../bench/capacity/compare.ts";
import { brokenLimits, type Result } from "../../../bench/capacity/report.ts";
import { installRows, keyAt, writeTemplate } from "../../../bench/direct-fill.ts";
import { CLUSTER_VERSION_META } from "../../../src/env/meta-store.ts";
import { openTestDirectory } from "../../support/data-directories.ts";
import { systemDriver, temporaryDirectory } from "../../support/sqlite-drivers.ts";

const driver = await systemDriver();
const folder = temporaryDirectory();
afterAll(() => folder.remove());
const template = join(folder.path, "template.db");
writeTemplate(template, { keys: 50, valueBytes: 200 }, 3, "sorted");

test("a node whose cluster version has raised its format is filled, and keeps its metadata", () => {
  const path = join(folder.path, "node");
  const empty = openTestDirectory(driver, path);
  empty.disk.begin();
  empty.disk.setMeta(CLUSTER_VERSION_META, Uint8Array.of(1));
  empty.disk.commit();
  empty.close();
  installRows(template, path);
  const filled = openTestDirectory(driver, path);
  const found = [filled.disk.usage().rows, filled.disk.getMeta(CLUSTER_VERSION_META)];
  filled.close();
  expect(found).toEqual([50, Uint8Array.of(1)]);
});

const ONE_ROW = `WHERE key = CAST('${keyAt(7)}' AS BLOB)`;
const KEEP = "SELECT 1";
const DROP = `DELETE FROM record ${ONE_ROW}`;

/** Expects one copy of each key on two nodes. Before `change`, the first has one row and the second the rest. */
function compareAfter(change: string, second = DROP): void {
  const first = `DELETE FROM record ${ONE_ROW.replace("=", "!=")}; ${change}`;
  const files = [first, second].map((sql, at) => {
    const file = join(folder.path, `${at}.db`);
    copyFileSync(template, file);
    const database = driver.open(file);
    database.exec(`PRAGMA synchronous=OFF; ${sql}`);
    database.close();
    return file;
  });
  compareCopies({ template, files, copies: 1, equal: "records" }, "", "\xff");
}

test("the comparison accepts copies that are spread over the nodes", () => {
  expect(() => compareAfter("UPDATE record SET sequence = 99")).not.toThrow();
});

test("the comparison finds a missing, a duplicate and an unknown row", () => {
  expect(() => compareAfter(DROP)).toThrow("0 correct copies");
  expect(() => compareAfter(KEEP, KEEP)).toThrow("2 correct copies");
  expect(() => compareAfter("INSERT INTO record VALUES (1, x'7a', 0, 0, x'', x'')")).toThrow(
    "1 extra",
  );
});

test.each(["body = x'00'", "head = x'00'", "place = 0"])(
  "the comparison finds a row with %s",
  (change) => {
    expect(() => compareAfter(`UPDATE record SET ${change}`)).toThrow(keyAt(7));
  },
);

const REBUILD: Result = {
  phase: "rebuild",
  keys: 100,
  rows: 100,
  seconds: 1,
  cpuMs: 10,
  writtenBytes: 0,
  sentBytes: 0,
  diskBytes: 0,
  peakMiB: 100,
  stall: undefined,
  warnings: [],
  notes: [],
};
const stalled = (tookMs: number): Partial<Result> => ({
  stall: { atMs: 0, tookMs, ranMs: 0, waitedMs: 0 },
});

test.each<[string, Partial<Result>, Partial<Result>]>([
  ["memory", { peakMiB: 600 }, { peakMiB: 601 }],
  ["stalls", stalled(999), stalled(1000)],
  ["suspicion", { warnings: ["other"] }, { warnings: ["member-suspected"] }],
  [
    "processor time",
    { keys: 1000, rows: 1000, cpuMs: 200 },
    { keys: 1000, rows: 1000, cpuMs: 201 },
  ],
  ["distant regions", { phase: "far", seconds: 2 }, { phase: "far", seconds: 2.1 }],
])("a result beyond the limit on %s fails", (_, within, beyond) => {
  expect(brokenLimits({ ...REBUILD, ...within }, [REBUILD])).toEqual([]);
  expect(brokenLimits({ ...REBUILD, ...beyond }, [REBUILD])).toHaveLength(1);
});
