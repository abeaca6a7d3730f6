/** A checkpoint after a failed fsync copies lost frames over good pages. Bun as process 1 is prone to make one. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { closeUnwritten, type FileId, fileIdOf } from "../../../runtimes/sqlite/close-unwritten.ts";
import { createSystemFiles } from "../../../runtimes/system/system-files.ts";
import type { Files } from "../../../src/env/files.ts";
import type { SqliteDatabase, SqliteDriver } from "../../../src/env/sqlite.ts";
import { configureConnection } from "../../../src/storage/tables/schema.ts";
import { contentsOf, openTestDirectory } from "../../support/data-directories.ts";
import { createTestHasher } from "../../support/hasher.ts";
import {
  RUNTIME,
  sqliteDrivers,
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";
import { FailStop, storeOver } from "../../support/store-bench.ts";

const AS_PROCESS_ONE = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"];
const HAS_PID_NAMESPACES = spawnSync("unshare", [...AS_PROCESS_ONE.slice(1), "true"]).status === 0;

const hasher = await createTestHasher();
let temporary: TemporaryDirectory;
let file: string;
beforeEach(() => {
  temporary = temporaryDirectory();
  file = join(temporary.path, "gyre.db");
});
afterEach(() => temporary.remove());

function expectNoCheckpoint(): void {
  const hasTable = (name: string): boolean =>
    existsSync(name) && readFileSync(name).includes("only_in_the_log");
  expect([hasTable(file), hasTable(`${file}-wal`)]).toEqual([false, true]);
}

describe("a process leaves its log unapplied", () => {
  function end(way: string, wrap: readonly string[] = [], starts = 1): unknown {
    const script = join(import.meta.dirname, "fail-stop-child.ts");
    const runtime = [process.execPath, ...(RUNTIME === "deno" ? ["run", "-A"] : [])];
    const [command = "", ...args] = [...wrap, ...runtime, script, file, way];
    const { status, signal, stdout } = spawnSync(command, args, { encoding: "utf8" });
    expect(stdout).toBe("before\n".repeat(starts));
    expectNoCheckpoint();
    return status ?? signal;
  }

  test.each([
    ["fail-stop", "SIGKILL"],
    ["broken-log", "SIGKILL"],
    ["signals-dropped", 70],
    ["uncaught", 1],
    ["failed-command", 1],
    ["rename-fails", 3],
  ] as const)("%s", (way, ending) => {
    expect(end(way)).toBe(ending);
  });

  test("when it restarts itself, which it does once, and gets its lock back", () => {
    expect(end("restart", [], RUNTIME === "deno" ? 1 : 2)).toBe("SIGKILL");
  });

  test.skipIf(!HAS_PID_NAMESPACES)("as process 1", () => {
    expect(end("fail-stop", AS_PROCESS_ONE)).toBe(70);
  });
});

function openWithCommit(driver: SqliteDriver): SqliteDatabase {
  const database = driver.open(file);
  configureConnection(database, "process");
  database.exec("CREATE TABLE only_in_the_log (a)");
  return database;
}

for (const driver of await sqliteDrivers()) {
  describe(`an abandoned connection of ${driver.name}`, () => {
    test("changes no file, runs no statement, and lets the next one recover", () => {
      const database = openWithCommit(driver);
      const insert = database.prepare("INSERT INTO only_in_the_log VALUES (1)");
      database.exec("BEGIN");
      insert.run();
      const before = contentsOf(temporary.path);
      database.abandon();
      expect(() => insert.run()).toThrow("abandoned");
      database.close();
      expect(contentsOf(temporary.path)).toEqual(before);
      const next = driver.open(file);
      expect(next.prepare("SELECT * FROM only_in_the_log").all()).toEqual([]);
      next.close();
    });

    test("keeps a log that has been checkpointed", () => {
      const database = openWithCommit(driver);
      database.prepare("PRAGMA wal_checkpoint").all();
      const before = contentsOf(temporary.path);
      database.abandon();
      expect(contentsOf(temporary.path)).toEqual(before);
    });

    test("writes nothing if it cannot be renamed, and is closed by the next open", () => {
      const database = openWithCommit(driver);
      mkdirSync(`${file}.closing`);
      database.abandon();
      database.close();
      expect(() => database.exec("PRAGMA wal_checkpoint")).toThrow("abandoned");
      // Regression: an open tried again without end.
      driver.open(`${file}.other`).close();
      expectNoCheckpoint();
      rmSync(`${file}.closing`, { recursive: true });
      const next = driver.open(file);
      expect(next.prepare("SELECT * FROM only_in_the_log").all()).toEqual([]);
      next.close();
    });

    test("leaves alone the files that have taken its path", () => {
      const database = openWithCommit(driver);
      for (const name of [file, `${file}-wal`]) {
        renameSync(name, `${name}.moved`);
        writeFileSync(name, "another node's");
      }
      const before = contentsOf(temporary.path);
      database.abandon();
      expect(contentsOf(temporary.path)).toEqual(before);
    });
  });

  test(`after a failed fsync a node that stays in its process writes nothing, with ${driver.name}`, () => {
    let isFailing = false;
    const syncNow = (): void => {
      if (isFailing) throw new Error("EIO: i/o error, fdatasync");
    };
    const files: Files = {
      ...createSystemFiles(driver),
      openSynced: () => ({ syncNow, sync: () => undefined, close: () => undefined }),
    };
    const directory = openTestDirectory(driver, temporary.path, "power", files);
    let before: Record<string, string> = {};
    const { write, store } = storeOver(hasher, directory.disk, {
      failStop: (reason) => {
        before = contentsOf(temporary.path);
        directory.abandon();
        throw new FailStop(reason);
      },
    });
    const names = Object.keys(contentsOf(temporary.path));
    isFailing = true;
    write("key", "value");
    expect(() => store.syncNow()).toThrow(FailStop);
    expect(Object.keys(before)).toEqual(names);
    expect(() => directory.setOnlyCopy(true)).toThrow("has stopped");
    const { lock: _lock, ...others } = before;
    expect(contentsOf(temporary.path)).toEqual(others);
  });

  test(`a start finds a database whose process died while closing it, with ${driver.name}`, () => {
    const first = openTestDirectory(driver, temporary.path);
    first.abandon();
    renameSync(file, `${file}.closing`);
    const second = openTestDirectory(driver, temporary.path);
    expect([second.forgotten, second.logger.lines]).toEqual([false, []]);
    second.close();
  });
}

test("a connection stays open if another disk has the same inode number at its path", () => {
  writeFileSync(file, "another node's");
  const { dev, ino } = fileIdOf(file) as FileId;
  expect(closeUnwritten(file, { dev: dev + 1n, ino }, () => expect.unreachable())).toBe(false);
});

// Regression: after SQLITE_FCNTL_NULL_IO, SQLite closed the number of the database's descriptor a second time.
test.skipIf(RUNTIME !== "bun")(
  "an abandoned connection closes no other thread's file",
  async () => {
    const database = openWithCommit(await systemDriver());
    const other = join(temporary.path, "other");
    writeFileSync(other, "still open");
    const { prototype } = (process.getBuiltinModule("bun:sqlite") as typeof import("bun:sqlite"))
      .Database;
    const { close } = prototype;
    let descriptors: number[] = [];
    prototype.close = function (throwOnError) {
      // Several, because each gets the lowest number that is free.
      descriptors = Array.from({ length: 16 }, () => openSync(other, "r"));
      close.call(this, throwOnError);
    };
    try {
      expect(database.abandon()).toBe(true);
    } finally {
      prototype.close = close;
    }
    const contents = descriptors.map((descriptor) => readFileSync(descriptor, "utf8"));
    for (const descriptor of descriptors) closeSync(descriptor);
    expect(contents).toEqual(Array(16).fill("still open"));
  },
);
