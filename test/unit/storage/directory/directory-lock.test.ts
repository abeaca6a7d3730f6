import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  cpSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { parseClusterId } from "../../../../src/core/base/ids.ts";
import type { Files } from "../../../../src/env/files.ts";
import { verifyData } from "../../../../src/offline/data-tools.ts";
import { DirectoryLostError } from "../../../../src/storage/directory/data-directory-error.ts";
import { DirectoryLock } from "../../../../src/storage/directory/directory-lock.ts";
import { restoreBackup } from "../../../../src/storage/directory/restore.ts";
import { startChild } from "../../../support/child.ts";
import { contentsOf, openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { TurnClock } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const CLUSTER = parseClusterId("c".repeat(32));
const VALUE = "a".repeat(24);
let temporary: TemporaryDirectory;
let path: string;
/** Another node's directory, as a kill leaves it. */
let other: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
  other = join(temporary.path, "other");
  mkdirSync(join(other, "values"), { recursive: true });
  for (const name of ["gyre.db", "gyre.db-wal", "identity.json", "lock", `values/${VALUE}`]) {
    writeFileSync(join(other, name), name);
  }
});
afterEach(() => temporary.remove());

function swap(): void {
  renameSync(path, `${path}.hidden`);
  renameSync(other, path);
}

const REPLACEMENTS = {
  renamed: swap,
  relinked: (): void => {
    unlinkSync(path);
    symlinkSync(other, path);
  },
  refilled: (): void => {
    for (const name of readdirSync(path)) rmSync(join(path, name), { recursive: true });
    cpSync(other, path, { recursive: true });
  },
};

for (const driver of await sqliteDrivers()) {
  const files = createSystemFiles(driver);

  describe(`a replaced directory, ${driver.name}`, () => {
    for (const [how, replace] of Object.entries(REPLACEMENTS)) {
      test(`that was ${how} gets no write`, async () => {
        if (how === "relinked") {
          mkdirSync(`${path}.real`);
          symlinkSync(`${path}.real`, path);
        }
        const data = openTestDirectory(driver, path);
        const upload = await data.values.create("b".repeat(24));
        const before = contentsOf(other);
        replace();
        const acts = [
          () => data.setClusterId(CLUSTER),
          () => data.ownSecret(),
          () => data.disk.condemn?.("broken"),
          () => data.values.create("c".repeat(24)),
          () => data.values.read(VALUE, 0, 1),
          () => data.values.remove(VALUE),
          () => data.values.markDamaged(VALUE),
          () => upload.end(),
          () => data.backup("0", () => true),
        ];
        for (const act of acts) {
          await expect(Promise.resolve().then<unknown>(act)).rejects.toThrow(DirectoryLostError);
        }
        await upload.abandon();
        data.abandon();
        expect(contentsOf(path)).toEqual(before);
      });
    }

    test("is also one whose values lie under a new mount, but not one whose values were made anew", async () => {
      let isMounted = false;
      const idOf: Files["idOf"] = (file) =>
        isMounted && file.endsWith("/values") ? "999999:2" : files.idOf(file);
      const data = openTestDirectory(driver, path, "power", { ...files, idOf });
      await (await data.values.create(VALUE)).end();
      renameSync(join(path, "values"), join(path, "moved"));
      await (await data.values.create(VALUE)).end();
      isMounted = true;
      await expect(data.values.read(VALUE, 0, 1)).rejects.toThrow("hides this node's large values");
      data.abandon();
    });

    test("keeps its identity if it arrives right after a check", () => {
      const before = contentsOf(other);
      const write: Files["write"] = (...given) => {
        swap();
        files.write(...given);
      };
      expect(() => openTestDirectory(driver, path, "power", { ...files, write })).toThrow(
        DirectoryLostError,
      );
      expect(contentsOf(path)).toEqual(before);
    });

    test("is neither filled nor cleaned up by a restore", async () => {
      const source = openTestDirectory(driver, `${path}.source`);
      const backup = (await source.backup("0", () => true)).path;
      source.close();
      const before = contentsOf(other);
      const copy: Files["copy"] = (from, to) => files.copy(from, to).then(swap);
      const parts = {
        files: { ...files, copy },
        driver,
        hasher,
        backup,
        target: path,
        afresh: null,
      };
      await expect(restoreBackup(parts)).rejects.toThrow(DirectoryLostError);
      expect(contentsOf(path)).toEqual(before);
    });
  });

  describe(`without its lock file, ${driver.name}`, () => {
    const noRewrite: Files = { ...files, rewrite: () => expect.unreachable() };
    const start = (): unknown => openTestDirectory(driver, path, "power", noRewrite);

    test("a running node keeps others out, and the test for it leaves a killed node's log", async () => {
      const child = startChild(join(import.meta.dirname, "../writer-child.ts"), [path, "hold"]);
      let before: Record<string, string>;
      try {
        await child.line();
        rmSync(join(path, "lock"));
        before = contentsOf(path);
        expect(start).toThrow("another process is using it");
        const world = { files, driver, hasher, clock: new TurnClock() };
        await expect(verifyData(world, path, () => Promise.resolve())).rejects.toThrow(
          "a node is running",
        );
      } finally {
        child.process.kill("SIGKILL");
        await child.ended;
      }
      writeFileSync(join(path, "gyre.db-shm"), "");
      expect(files.isDatabaseOpen(join(path, "gyre.db"))).toBe(false);
      rmSync(join(path, "gyre.db-shm"));
      expect(Object.keys(before)).toContain("gyre.db-wal");
      expect(contentsOf(path)).toEqual(before);
    });

    test("a node goes on, and refuses a second start in its process", () => {
      const data = openTestDirectory(driver, path);
      rmSync(join(path, "lock"));
      expect(start).toThrow("another process is using it");
      data.setClusterId(CLUSTER);
      data.close();
    });

    test("a node can renew its database", () => {
      const lock = new DirectoryLock({ path: temporary.path, files, driver });
      const file = join(temporary.path, "gyre.db");
      lock.access.driver.open(file).close();
      rmSync(join(temporary.path, "lock"));
      writeFileSync(`${file}.smaller`, "");
      lock.access.files.rename(`${file}.smaller`, file);
      expect(lock.check).not.toThrow();
      lock.release();
    });

    test("another program's connection keeps a node out", () => {
      openTestDirectory(driver, path).close();
      const shell = driver.open(join(path, "gyre.db"));
      shell.exec("SELECT * FROM meta");
      expect(start).toThrow("another process is using it");
      shell.close();
    });

    test("a node that cannot create it names its user", () => {
      mkdirSync(join(path, "lock"), { recursive: true });
      expect(start).toThrow(`uid ${process.geteuid?.()}`);
    });
  });
}
