import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { createSystemEnv } from "../../../../runtimes/system/system-env.ts";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { Scheduler } from "../../../../src/env/scheduler.ts";
import type { ValueFiles } from "../../../../src/env/value-files.ts";
import { openData } from "../../../../src/offline/open-data.ts";
import { KeptValues } from "../../../../src/storage/directory/values-directory.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { writeLarge } from "../../../support/large-rows.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { recordingLogger, storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();

const A = "a".repeat(24);
const B = "b".repeat(24);

/** No more than the names of files. */
function files(there: Set<string>): ValueFiles {
  return {
    create: async (name) => {
      there.add(name);
      const append = async (): Promise<void> => undefined;
      return { append, end: append, abandon: async () => void there.delete(name) };
    },
    read: async () => new Uint8Array(0),
    sizeBytes: (name) => (there.has(name) ? 7 : undefined),
    remove: async (name) => void there.delete(name),
    markDamaged: async (name) => void there.delete(name),
    names: async function* () {
      yield* there;
    },
  };
}

test("what is removed while a backup is made stays on the disk until it has ended", async () => {
  const there = new Set([A, B]);
  const values = new KeptValues(files(there), () => false);
  const end = values.keep();
  await values.remove(A);
  expect([...there]).toEqual([A, B]);
  // The store sees it gone: it neither counts it nor sweeps it once more.
  expect(values.sizeBytes(A)).toBeUndefined();
  const names: string[] = [];
  for await (const name of values.names()) names.push(name);
  expect(names).toEqual([B]);
  await end();
  expect([...there]).toEqual([B]);
  await values.remove(B);
  expect([...there]).toEqual([]);
});

test("large values cannot use the space that a full disk reserves for deletes", async () => {
  let isTight = false;
  const values = new KeptValues(files(new Set()), () => isTight);
  const file = await values.create(A);
  isTight = true;
  await expect(file.append(new Uint8Array(1))).rejects.toThrow(DiskFullError);
  await expect(values.create(B)).rejects.toThrow("for deletes");
  await file.abandon();
});

describe.each((await sqliteDrivers()).map((driver) => ({ name: driver.name, driver })))(
  "the directory of large values with $name",
  ({ driver }) => {
    let temporary: TemporaryDirectory;
    let path: string;
    let values: string;

    beforeEach(() => {
      temporary = temporaryDirectory();
      path = join(temporary.path, "data");
      values = join(path, "values");
    });
    afterEach(() => temporary.remove());

    async function used(): Promise<void> {
      const directory = openTestDirectory(driver, path);
      const bench = storeOver(hasher, directory.disk, { valueFiles: directory.values });
      bench.write("small", "value");
      await writeLarge(bench, "large-1");
      await writeLarge(bench, "large-2");
      bench.clock.endTurn();
      bench.store.close();
      directory.close();
    }

    /** What a start logs about it. */
    function told(): unknown[] {
      const directory = openTestDirectory(driver, path);
      directory.close();
      const lines = directory.logger.lines.filter(({ event }) => event === "values-missing");
      return lines.map(({ fields }) => fields["rows"]);
    }

    test("is reported missing once, with the number of rows that reference it", async () => {
      await used();
      expect(told()).toEqual([]);
      rmSync(values, { recursive: true });
      expect(told()).toEqual([2]);
      expect(told()).toEqual([]);
    });

    test("is not reported missing if no row references a value", async () => {
      const directory = openTestDirectory(driver, path);
      const bench = storeOver(hasher, directory.disk, { valueFiles: directory.values });
      bench.write("longer than a page", "v".repeat(10_000));
      bench.clock.endTurn();
      bench.store.close();
      directory.close();
      expect(told()).toEqual([]);
      // Else each start would count the rows.
      expect(existsSync(values)).toBe(true);
    });

    test.each([0, 2])(
      "is searched for in the background, across restarts: %d old references",
      async (references) => {
        if (references > 0) await used();
        const directory = openTestDirectory(driver, path);
        const bench = storeOver(hasher, directory.disk, { valueFiles: directory.values });
        for (let i = 0; i < 2_100; i++) bench.write(`key-${i}`, "v".repeat(1_000));
        bench.clock.endTurn();
        bench.store.close();
        directory.close();
        rmSync(values, { recursive: true, force: true });
        expect(told()).toEqual([]);
        expect(existsSync(values)).toBe(false);
        // As a put would.
        mkdirSync(values);
        const logger = recordingLogger();
        const env = await createSystemEnv(logger);
        const files = createSystemFiles(driver);
        const running = openData({ ...env, path, files, driver, durability: "process" });
        // A clock that stands still gives every slice the same size.
        const scheduler = new Scheduler({ ...env.clock, monotonicMs: () => 0 }, () => 0);
        const [worker] = running.missingValues.workers(scheduler);
        while ((await worker?.step()) === 0) expect(existsSync(`${values}.unchecked`)).toBe(true);
        expect(existsSync(`${values}.unchecked`)).toBe(false);
        expect([...scheduler.spentMs.keys()]).toEqual(["value-files"]);
        expect(running.missingValues.workers(scheduler)).toEqual([]);
        running.close();
        const lines = logger.lines.filter(({ event }) => event === "values-missing");
        expect(lines.map(({ fields }) => fields["rows"])).toEqual(
          references > 0 ? [references] : [],
        );
        expect(told()).toEqual([]);
      },
    );

    test("is refused as a symbolic link before anything is changed", async () => {
      await used();
      const elsewhere = join(temporary.path, "elsewhere");
      mkdirSync(elsewhere);
      rmSync(values, { recursive: true });
      symlinkSync(elsewhere, values);
      expect(told).toThrow("it is a symbolic link");
      rmSync(values);
      writeFileSync(values, "");
      expect(told).toThrow("EEXIST");
      expect(existsSync(join(path, "gyre.db.damaged-1"))).toBe(false);
    });

    test("is closed to others after a manual copy, but keeps group permissions", async () => {
      await used();
      const mode = (): string => (statSync(values).mode & 0o777).toString(8);
      expect(mode()).toBe("700");
      chmodSync(values, 0o755);
      told();
      expect(mode()).toBe("700");
      chmodSync(values, 0o750);
      told();
      expect(mode()).toBe("750");
      expect(readdirSync(values)).toHaveLength(2);
    });
  },
);
