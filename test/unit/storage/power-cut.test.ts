import { afterEach, beforeEach, expect, test } from "bun:test";
import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../runtimes/system/system-files.ts";
import { ACTOR_META, REBUILDING_META } from "../../../src/storage/contract/meta-names.ts";
import { decodeIdentity, encodeIdentity } from "../../../src/storage/directory/identity.ts";
import { openTestDirectory } from "../../support/data-directories.ts";
import { createTestHasher } from "../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";
import { storeOver } from "../../support/store-bench.ts";

const driver = await systemDriver();
const hasher = await createTestHasher();
let temporary: TemporaryDirectory;
beforeEach(() => {
  temporary = temporaryDirectory();
});
afterEach(() => temporary.remove());

/** A directory as a kill left it, and how long its log was before and after the last promise. */
function killed(): { path: string; before: number; after: number } {
  const running = join(temporary.path, "running");
  const path = join(temporary.path, "killed");
  const directory = openTestDirectory(driver, running, "process");
  const bench = storeOver(hasher, directory.disk);
  const write = (): number => {
    bench.write("k", "v");
    bench.clock.endTurn();
    return statSync(join(running, "gyre.db-wal")).size;
  };
  bench.store.meta.set("cluster/id", new Uint8Array([1]));
  bench.store.meta.set("promise", new Uint8Array([7]));
  const before = write();
  bench.store.meta.set("promise", new Uint8Array([8]));
  const after = write();
  for (let i = 0; i < 3; i++) write();
  mkdirSync(path);
  for (const name of readdirSync(running)) {
    if (name !== "lock") copyFileSync(join(running, name), join(path, name));
  }
  bench.store.close();
  directory.close();
  return { path, before, after };
}

// Regression: with durability=process, a power cut of all nodes left none that could be a witness for another.
for (const how of ["cuts off", "damages"]) {
  for (const what of ["rows only", "a promise"]) {
    test(`a power cut that ${how} the log, and ${what} in it, takes no more than that`, () => {
      const { path, before, after } = killed();
      const log = join(path, "gyre.db-wal");
      const end = what === "rows only" ? after : before;
      if (how === "cuts off") truncateSync(log, end);
      else writeFileSync(log, readFileSync(log).fill(0x55, end + 24, end + 48));
      const directory = openTestDirectory(driver, path, "process");
      expect(directory.forgotten).toBe(what === "a promise" ? true : "rows");
      const promise = what === "a promise" ? 7 : 8;
      expect(directory.disk.getMeta("promise")).toEqual(new Uint8Array([promise]));
      expect(directory.disk.getMeta(REBUILDING_META)).toEqual(new Uint8Array([1]));
      expect(storeOver(hasher, directory.disk).store.isRestoring).toBe(true);
      directory.close();
    });
  }
}

test("after a run without fsync, an unclean stop costs the actor, whatever the next run's durability", () => {
  const { path } = killed();
  const running = openTestDirectory(driver, join(temporary.path, "running"), "power");
  const before = running.disk.getMeta(ACTOR_META);
  expect(before).toBeDefined();
  running.close();
  const directory = openTestDirectory(driver, path, "power");
  expect(directory.forgotten).toBe(false);
  expect(directory.disk.getMeta(ACTOR_META)).toBeUndefined();
  directory.close();
});

function markBehind(path: string): void {
  for (const name of ["identity.json", "identity.copy.json"]) {
    const identity = decodeIdentity(readFileSync(join(path, name)));
    writeFileSync(join(path, name), encodeIdentity({ ...identity, database: "behind" }));
  }
}

test("an interrupted recovery of such a database is completed by the next start", () => {
  const { path } = killed();
  markBehind(path);
  const directory = openTestDirectory(driver, path, "process");
  expect(directory.forgotten).toBe("rows");
  expect(storeOver(hasher, directory.disk).store.isRestoring).toBe(true);
  directory.close();
});

test("a promise that was lost after such an interrupted start is detected", () => {
  const { path } = killed();
  const database = driver.open(join(path, "gyre.db"));
  database.exec("DELETE FROM meta WHERE name = 'promise'");
  database.close();
  markBehind(path);
  const directory = openTestDirectory(driver, path, "process");
  expect(directory.forgotten).toBe(true);
  directory.close();
});

// Regression: after a first start on a full disk a node that had lost rows only was no witness any more.
for (const how of ["cut off", "damaged"]) {
  for (const what of ["rows only", "a promise"]) {
    test(`a log that is ${how} is judged again when its copy found no space: ${what}`, () => {
      const { path, before, after } = killed();
      const log = join(path, "gyre.db-wal");
      const end = what === "a promise" ? before : after;
      if (how === "cut off") truncateSync(log, end);
      else writeFileSync(log, readFileSync(log).fill(0x55, end + 24, end + 48));
      const files = createSystemFiles(driver);
      const copySync = (): void => {
        throw new Error("no room");
      };
      const full = { ...files, copySync };
      expect(() => openTestDirectory(driver, path, "process", full)).toThrow("room");
      const directory = openTestDirectory(driver, path, "process");
      expect(directory.forgotten).toBe(what === "a promise" ? true : "rows");
      expect(storeOver(hasher, directory.disk).store.isRestoring).toBe(true);
      directory.close();
    });
  }
}

// Regression: the node started again as one that knows all its promises, and voted.
for (const what of ["rows only", "a promise"]) {
  test(`what was lost is known after a start that failed once the database was open: ${what}`, () => {
    const { path, before, after } = killed();
    truncateSync(join(path, "gyre.db-wal"), what === "a promise" ? before : after);
    openTestDirectory(driver, path, "process").close();
    const directory = openTestDirectory(driver, path, "process");
    expect(directory.forgotten).toBe(false);
    const isTrusted = directory.disk.getMeta("cluster/id") !== undefined;
    expect(isTrusted).toBe(what === "rows only");
    directory.close();
  });
}
