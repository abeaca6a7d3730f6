import { expect, test } from "bun:test";
import { IN_MEMORY } from "../../../../src/env/sqlite.ts";
import { LogPages } from "../../../../src/storage/tables/log-pages.ts";
import { systemDriver, temporaryDirectory } from "../../../support/sqlite-drivers.ts";

const driver = await systemDriver();
const MIB = 2 ** 20;

test("a checkpoint is due before it would outgrow the reserve, and sooner on a full disk", () => {
  const directory = temporaryDirectory();
  const database = driver.open(`${directory.path}/gyre.db`);
  const isDue = (bytes: number, spaceBytes?: number, isTight = false): boolean =>
    new LogPages(database, bytes, spaceBytes).isDue(isTight);
  expect([isDue(7 * MIB), isDue(8 * MIB)]).toEqual([false, true]);
  expect([isDue(7 * MIB, 16 * MIB), isDue(8 * MIB, 16 * MIB)]).toEqual([false, true]);
  expect([isDue(MIB - 4096, 2 * MIB), isDue(MIB, 2 * MIB)]).toEqual([false, true]);
  // What is in it already must fit once more into the space that it has.
  expect([isDue(MIB / 2, 2 * MIB), isDue(MIB / 2, 2 * MIB, true)]).toEqual([false, true]);
  database.close();
  directory.remove();
});

test("a small checkpoint is due once enough commits share its cost, and resets the count", () => {
  const database = driver.open(IN_MEMORY);
  const log = new LogPages(database, 0, undefined);
  const commitsUntilDue = (rowsEach: number, isInBackground = false): number => {
    let commits = 0;
    for (; !log.isDue(false, isInBackground); commits++) {
      log.begin();
      log.wrote(rowsEach);
      log.committed();
    }
    log.checkpoint();
    return commits;
  };
  expect([1, 25, 256].map((rows) => commitsUntilDue(rows))).toEqual([64, 16, 8]);
  expect([1, 99, 256].map((rows) => commitsUntilDue(rows, true))).toEqual([500, 16, 8]);
  database.close();
});

test("a checkpoint may be put off until the log is large, or the database has grown by half the reserve", () => {
  const database = driver.open(IN_MEMORY);
  database.exec("CREATE TABLE t (value)");
  const log = new LogPages(database, 0, 2 * MIB);
  const mayGrowAfter = (mebibytes: number): boolean => {
    log.released(mebibytes * 128);
    return log.mayGrow();
  };
  log.checkpoint();
  expect([7, 1].map(mayGrowAfter)).toEqual([true, false]);
  log.checkpoint();
  expect(mayGrowAfter(1)).toBe(true);
  database.exec(`INSERT INTO t VALUES (zeroblob(${MIB}))`);
  expect(log.mayGrow()).toBe(false);
  log.checkpoint();
  log.rolledBack();
  expect(log.mayGrow()).toBe(false);
  database.close();
});
