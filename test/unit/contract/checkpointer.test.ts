/** The contract of Checkpointer (src/env/sqlite.ts), on real threads. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import process from "node:process";
import type { LibraryDatabase } from "../../../runtimes/sqlite/library.ts";
import { createDriver } from "../../../runtimes/sqlite/sqlite-connection.ts";
import { isDatabaseOpen } from "../../../runtimes/system/file-lock.ts";
import type { SqliteDriver } from "../../../src/env/sqlite.ts";
import { configureConnection } from "../../../src/storage/tables/schema.ts";
import { checkpoint, openShared, startThread } from "../../support/shared-database.ts";
import {
  RUNTIME,
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";

const SCRIPT_RUNNER = RUNTIME === "deno" ? ["run", "-A"] : [];

let temporary: TemporaryDirectory;
let file: string;
beforeEach(() => {
  temporary = temporaryDirectory();
  // Each of these characters means something in a URI.
  const directory = join(temporary.path, "a b?c#d%20é");
  mkdirSync(directory);
  file = join(directory, "gyre.db");
});
afterEach(() => temporary.remove());

function namesBesideFile(): string[] {
  return readdirSync(join(file, "..")).sort();
}

/** Another process reads it, because closing the file here would drop the lock. */
function isIn(path: string, note: string): boolean {
  return spawnSync("grep", ["-q", note, path]).status === 0;
}

function isLockedForOthers(): boolean {
  const script = join(import.meta.dirname, "../runtimes/lock-probe-child.ts");
  const options = { input: `${file}\n`, encoding: "utf8" } as const;
  return spawnSync(process.execPath, [...SCRIPT_RUNNER, script], options).stdout === "locked\n";
}

for (const [index, driver] of (await sqliteDrivers({ ownsProcess: true })).entries()) {
  describe(`the checkpoint thread of ${driver.name}`, () => {
    test("reaches a database through a symbolic link", async () => {
      const link = join(temporary.path, "link");
      symlinkSync(join(file, ".."), link);
      const { database, checkpointer } = openShared(driver, join(link, "gyre.db"));
      await startThread(checkpointer);
      database.exec("INSERT INTO notes VALUES ('first')");
      expect([checkpointer.obstacle, await checkpoint(checkpointer)]).toEqual([null, null]);
      expect(isIn(file, "first")).toBe(true);
      database.close();
    });

    test("copies the log beside an open transaction, and keeps all other connections out", async () => {
      const { database, checkpointer } = openShared(driver, file);
      await startThread(checkpointer);
      expect(checkpointer.obstacle).toBeNull();
      database.exec(
        "INSERT INTO notes VALUES ('first'); BEGIN; INSERT INTO notes VALUES ('second')",
      );
      expect(isIn(file, "first")).toBe(false);
      expect(await checkpoint(checkpointer)).toBeNull();
      expect([isIn(file, "first"), isIn(file, "second")]).toEqual([true, false]);
      expect(namesBesideFile()).toEqual(["gyre.db", "gyre.db-wal"]);
      expect([isDatabaseOpen(driver, file), isLockedForOthers()]).toEqual([true, true]);

      database.exec("COMMIT");
      const done = checkpoint(checkpointer);
      expect(checkpointer.wait()).toBeNull();
      expect(isIn(file, "second")).toBe(true);
      expect(await done).toBeNull();

      database.exec("INSERT INTO notes VALUES ('third')");
      database.close();
      expect([namesBesideFile(), isIn(file, "third")]).toEqual([["gyre.db"], true]);
    });

    test("leaves the log unapplied when the connection is abandoned", async () => {
      const { database, checkpointer } = openShared(driver, file);
      await startThread(checkpointer);
      await checkpoint(checkpointer);
      database.exec("INSERT INTO notes VALUES ('only in the log')");
      expect(database.abandon()).toBe(true);
      expect([file, `${file}-wal`].map((each) => isIn(each, "only in the log"))).toEqual([
        false,
        true,
      ]);
      const next = driver.open(file);
      expect(next.prepare("SELECT * FROM notes").all()).toEqual([{ note: "only in the log" }]);
      next.close();
    });

    test("does not open another file that has taken the path", async () => {
      const { database, checkpointer } = openShared(driver, file);
      renameSync(file, `${file}.moved`);
      copyFileSync(`${file}.moved`, file);
      await startThread(checkpointer);
      expect(checkpointer.obstacle).toContain("no longer the database");
      database.abandon();
    });

    test("need not have started for the connection to close", () => {
      const { database, checkpointer } = openShared(driver, file);
      checkpointer.start();
      database.close();
      expect(namesBesideFile()).toEqual(["gyre.db"]);
    });

    function end(way: string): unknown {
      const script = join(import.meta.dirname, "checkpointer-child.ts");
      const args = [...SCRIPT_RUNNER, script, file, way, String(index)];
      const limited = ["-c", 'ulimit -n 256 && exec "$@"', "sh", process.execPath, ...args];
      const { status, signal, stdout } = spawnSync("sh", limited, { encoding: "utf8" });
      expect([stdout, isIn(file, "copied")]).toEqual(["before\n", true]);
      return status ?? signal;
    }

    test.each([
      ["exit", 3],
      ["fail-stop", 70],
    ] as const)("writes nothing after its last checkpoint: %s", (way, code) => {
      expect(end(way)).toBe(code);
      expect([file, `${file}-wal`].map((each) => isIn(each, "only in the log"))).toEqual([
        false,
        true,
      ]);
    });

    test("outlasts a lack of file descriptors at its first checkpoint", () => {
      expect(end("out of descriptors")).toBe(0);
    });

    test("does not keep the process alive", () => {
      expect(end("nothing left to do")).toBe(0);
    });
  });
}

test("a node that is embedded in another program gets no thread", async () => {
  for (const driver of await sqliteDrivers()) {
    const database = driver.open(file, { readOnly: false, withCheckpointer: true });
    expect(database.checkpointer?.obstacle).toContain("embedded");
    database.close();
  }
});

test("only a runtime whose SQLite takes no URIs gets no thread, and it keeps other connections out too", async () => {
  for (const driver of await sqliteDrivers({ ownsProcess: true })) {
    const database = driver.open(file, { readOnly: false, withCheckpointer: true });
    expect(database.checkpointer?.obstacle).toBe(null);
    configureConnection(database, "power");
    expect([isDatabaseOpen(driver, file), isLockedForOthers()]).toEqual([true, true]);
    database.close();
  }
});

/** An expression that opens `uri` with the runtime's own SQLite. */
const OPEN =
  RUNTIME === "bun"
    ? 'new (require("bun:sqlite").Database)(uri, 0x46)'
    : 'new (require("node:sqlite").DatabaseSync)(uri)';

/** A driver whose thread opens databases with the function body `inThread`. `rename` changes the others' URIs. */
function faultyDriver(inThread: string, rename = (uri: string): string => uri): SqliteDriver {
  const openBy = new Function("require", "uri", `return ${OPEN}`);
  const openUri = (uri: string): LibraryDatabase =>
    openBy(createRequire(import.meta.url), rename(uri));
  const path = join(temporary.path, "faulty.cjs");
  writeFileSync(path, `module.exports = function (uri) { ${inThread} };`);
  return createDriver("faulty", openUri, {
    openUri,
    library: { kind: "installed better-sqlite3", path },
  });
}

/** Runs `statement` in place of each checkpoint. */
function failingBy(statement: string): SqliteDriver {
  return faultyDriver(`const database = ${OPEN};
    database.prepare = () => ({ all() { ${statement} } });
    return database;`);
}

describe("a checkpoint thread", () => {
  test("is not used without the VFS", () => {
    const driver = faultyDriver("", (uri) => uri.replace("unix-excl", "missing"));
    const database = driver.open(file, { readOnly: false, withCheckpointer: true });
    expect(database.checkpointer?.obstacle).toContain("no VFS unix-excl");
    database.close();
  });

  test("never opens the file with another copy of SQLite", async () => {
    const otherCopy = `if (uri.includes("gyre.db")) process.exit(); uri = uri.replace("/gyre-", "/other-"); return ${OPEN}`;
    const { database, checkpointer } = openShared(faultyDriver(otherCopy), file);
    await startThread(checkpointer);
    expect(checkpointer.obstacle).toContain("another copy of SQLite");
    expect(checkpointer.isReady).toBe(false);
    database.close();
  });

  test.each([
    ["disk I/O error", "io"],
    ["database or disk is full", "full"],
  ] as const)("reports the error %s", async (message, kind) => {
    const { database, checkpointer } = openShared(failingBy(`throw new Error("${message}")`), file);
    await startThread(checkpointer);
    const done = checkpoint(checkpointer);
    expect(checkpointer.wait()).toMatchObject({ kind, message });
    expect(await done).toBe(checkpointer.wait());
    database.close();
  });

  test.each(["waits", "does not wait"])(
    "that exits fails its run and all later ones, if the node %s",
    async (how) => {
      const { database, checkpointer } = openShared(failingBy("process.exit()"), file);
      await startThread(checkpointer);
      database.exec("INSERT INTO notes VALUES ('only in the log')");
      const done = checkpoint(checkpointer);
      if (how === "waits") expect(checkpointer.wait()?.kind).toBe("io");
      expect((await done)?.kind).toBe("io");
      expect((await checkpoint(checkpointer))?.kind).toBe("io");
      database.abandon();
      expect(isIn(file, "only in the log")).toBe(false);
    },
  );
});
