/** The large values of restored or lost rows are kept for as long as they may be needed. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { cpSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { backupData, restoreData, verifyData } from "../../../../src/offline/data-tools.ts";
import { RESTORED_MARK, RESTORED_META } from "../../../../src/storage/contract/meta-names.ts";
import { RESTORED_SIDE_TABLE } from "../../../../src/storage/contract/side-tables.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { writeLarge } from "../../../support/large-rows.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { type StoreBench, storeOver, TurnClock } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

describe.each((await sqliteDrivers()).map((driver) => ({ name: driver.name, driver })))(
  "large values with $name",
  ({ driver }) => {
    const world = { files: createSystemFiles(driver), driver, hasher, clock: new TurnClock() };
    const unseen = (): Promise<void> => Promise.resolve();

    async function run<T>(data: string, act: (bench: StoreBench) => Promise<T>): Promise<T> {
      const directory = openTestDirectory(driver, data);
      const bench = storeOver(hasher, directory.disk, { valueFiles: directory.values });
      try {
        return await act(bench);
      } finally {
        bench.clock.endTurn();
        bench.store.close();
        directory.close();
      }
    }

    /** Runs the background workers until they have checked everything. */
    async function sweep({ store, clock }: StoreBench): Promise<void> {
      for (let i = 0; i < 6; i++) {
        for (const worker of store.workers) await worker.step();
        clock.endTurn();
      }
    }

    const filesIn = (data: string): string[] => readdirSync(join(data, "values")).sort();

    test("of restored rows stay until each row is decided, and go then", async () => {
      const names = await run(path, async (bench) => [
        await writeLarge(bench, "large-1"),
        await writeLarge(bench, "large-2"),
      ]);
      const backup = join(temporary.path, "backup");
      await backupData(world, { data: path, target: backup, withSecret: false }, unseen);
      const target = join(temporary.path, "restored");
      await restoreData(world, { backup, data: target, wholeCluster: true });
      await run(target, async (bench) => {
        await sweep(bench);
        expect(filesIn(target)).toEqual(names.sort());
      });
      // Restored twice: the second set of restored tables joins the first.
      const late = await run(target, async (bench) => {
        const name = await writeLarge(bench, "late");
        bench.store.meta.set(RESTORED_META, Uint8Array.of(RESTORED_MARK));
        return name;
      });
      expect((await verifyData(world, target, unseen)).findings).toEqual([]);
      await run(target, async (bench) => {
        const { store, clock } = bench;
        await sweep(bench);
        while (store.isRestoring) {
          store.drainRestored(1);
          clock.endTurn();
          await sweep(bench);
          expect(filesIn(target)).toEqual([...names, late].sort());
        }
        const { rows } = store.scanSideTable(RESTORED_SIDE_TABLE, null, 10);
        expect(rows.map(({ state }) => state)).toEqual(["record", "record", "record"]);
        store.dropSideRow(rows.slice(0, 1));
        clock.endTurn();
        await sweep(bench);
        expect(filesIn(target)).toHaveLength(2);
        store.dropSideRow(rows.slice(1));
        clock.endTurn();
        await sweep(bench);
        expect(filesIn(target)).toEqual([]);
      });
    });

    // The newest commits are gone with the log: their values were acknowledged, and may be nowhere else.
    test("of lost commits are kept as evidence", async () => {
      const directory = openTestDirectory(driver, path);
      const bench = storeOver(hasher, directory.disk, { valueFiles: directory.values });
      const early = await writeLarge(bench, "early");
      bench.clock.endTurn();
      directory.disk.maintain();
      const late = await writeLarge(bench, "late");
      bench.clock.endTurn();
      const killed = join(temporary.path, "killed");
      cpSync(path, killed, { recursive: true, filter: (from) => !/gyre\.db-|lock$/.test(from) });
      bench.store.close();
      directory.close();
      await run(killed, async (lossy) => {
        while (lossy.store.isRestoring) {
          lossy.store.drainRestored(10);
          lossy.clock.endTurn();
        }
        await sweep(lossy);
      });
      expect(filesIn(killed)).toEqual([early, `${late}.damaged`].sort());
      const { findings } = await verifyData(world, killed, unseen);
      expect(findings.map(({ where }) => where)).toContain(`values/${late}.damaged`);
      expect(findings.filter(({ kind }) => kind === "damage")).toEqual([]);
    });

    test("are in the backup of a stopped node, which fails if some are missing", async () => {
      const name = await run(path, (bench) => writeLarge(bench, "large"));
      const request = { data: path, withSecret: false };
      const target = join(temporary.path, "backup");
      const { values } = await backupData(world, { ...request, target }, unseen);
      expect(values?.count).toBe(1);
      expect(filesIn(target)).toEqual([name]);
      const other = await run(path, (bench) => writeLarge(bench, "other"));
      world.files.remove(join(path, "values", other));
      const late = join(temporary.path, "late");
      await expect(backupData(world, { ...request, target: late }, unseen)).rejects.toThrow(
        `values/${other} is missing`,
      );
    });
  },
);
