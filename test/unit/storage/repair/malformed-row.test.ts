/** One flipped bit in the length of a column: a read of the row fails, and with it all later writes of the same transaction. */

import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { SqliteError } from "../../../../src/env/sqlite.ts";
import { pragmaNumber } from "../../../../src/storage/tables/schema.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { type StoreBench, storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const KEY = "a-key-of-its-own";
/** How far before the key the type of the position stands. */
const POSITION_TYPE = 5;
let temporary: TemporaryDirectory;

beforeEach(() => {
  temporary = temporaryDirectory();
});
afterEach(() => temporary.remove());

for (const driver of await sqliteDrivers()) {
  const path = (): string => join(temporary.path, "data");

  function run(use: (bench: StoreBench) => void): void {
    const directory = openTestDirectory(driver, path());
    const bench = storeOver(hasher, directory.disk);
    use(bench);
    bench.clock.endTurn();
    bench.store.close();
    directory.close();
  }

  function rot(): void {
    run((bench) => bench.write(KEY, "ok"));
    damage(1, () => 0);
  }

  /** One of the bytes before the key, which are the types and lengths of the row's columns. */
  function damage(distance: number, rotten: (byte: number) => number): void {
    const file = join(path(), "gyre.db");
    const bytes = readFileSync(file);
    const isRow = (at: number): boolean => bytes[at - 1] === 0x10;
    let at = bytes.indexOf(KEY);
    while (!isRow(at)) at = bytes.indexOf(KEY, at + 1);

    bytes[at - distance] = rotten(bytes[at - distance] ?? 0);
    writeFileSync(file, bytes);
  }

  /** A store that has read the row before it rots. SQLite keeps pages in memory too: its connection is made anew. */
  function knowing(bit: number): { readonly bench: StoreBench; readonly end: () => void } {
    run((bench) => bench.write(KEY, "ok"));
    let directory = openTestDirectory(driver, path());
    const disk = new Proxy(directory.disk, {
      get: (_, name) => {
        const member = Reflect.get(directory.disk, name);
        return typeof member === "function" ? member.bind(directory.disk) : member;
      },
      set: (_, name, value) => Reflect.set(directory.disk, name, value),
    });
    const bench = storeOver(hasher, disk);
    expect(bench.values(KEY)).toEqual(["ok"]);
    directory.close();
    damage(POSITION_TYPE, (byte) => byte ^ bit);
    directory = openTestDirectory(driver, path());
    return {
      bench,
      end: () => {
        bench.store.close();
        directory.close();
      },
    };
  }

  describe(`a row that SQLite cannot parse, with ${driver.name}`, () => {
    test("is unknown until it is discarded: then its key is absent", () => {
      rot();
      run(({ store, key, values }) => {
        expect(values(KEY)).toBe("unknown");
        store.discard(key(KEY));
        expect(values(KEY)).toBe("absent");
        expect(store.usage()).toMatchObject({ rows: 0, bytes: 0 });
      });
    });

    test("can be rewritten", () => {
      rot();
      run(({ store, write, values }) => {
        write(KEY, "new");
        expect(values(KEY)).toEqual(["new"]);
        expect(store.usage().rows).toBe(1);
      });
      run(({ values }) => expect(values(KEY)).toEqual(["new"]));
    });

    test.each([
      ["the length of its place", 0x80],
      ["the type of its place", 0x08],
    ])("is written anew from what the process knows of it, when %s has rotten", (_, bit) => {
      const { bench, end } = knowing(bit);
      const { clock, write } = bench;
      // That needs no further write.
      expect(() => write(KEY, "refused")).toThrow(DiskFullError);
      clock.endTurn();
      end();
      run((after) => {
        expect(after.values(KEY)).toEqual(["ok"]);
        expect(after.store.usage().rows).toBe(1);
        after.write(KEY, "new");
      });
      run((after) => expect(after.values(KEY)).toEqual(["new"]));
    });

    test("spills to files only while the index is rebuilt, and survives a failure to create one", () => {
      run((bench) => bench.write(KEY, "ok"));
      damage(POSITION_TYPE, (byte) => byte ^ 0x80);
      const stores: number[] = [];
      let tempStore = (): number => 0;
      const open: typeof driver.open = (file, options) => {
        const database = driver.open(file, options);
        const exec = database.exec.bind(database);
        database.exec = (sql): void => {
          if (sql.startsWith("CREATE INDEX record_place")) {
            tempStore = (): number => pragmaNumber(database, "temp_store");
            if (stores.push(tempStore()) === 1)
              throw new SqliteError("other", "unable to open database file");
          }
          exec(sql);
        };
        return database;
      };
      const directory = openTestDirectory({ ...driver, open }, path());
      const { disk } = directory;
      disk.begin();
      expect(() => disk.delete(1, utf8Encode(KEY))).toThrow("damaged");
      disk.rollback();
      disk.begin();
      expect(() => disk.delete(1, utf8Encode(KEY))).toThrow(DiskFullError);
      disk.rollback();
      disk.begin();
      disk.delete(1, utf8Encode(KEY));
      disk.commit();
      disk.begin();
      disk.commit();
      const [file, memory] = [1, 2];
      expect([...stores, tempStore()]).toEqual([file, file, memory]);
      directory.close();
    });

    test("is read among writes: their batch fails once, and the database is kept", async () => {
      rot();
      const expectTurns = async ({ store, clock, write, values }: StoreBench): Promise<void> => {
        const refused = store.whenDurable(write("other", "1"));
        expect(values(KEY)).toBe("unknown");
        clock.endTurn();
        await expect(refused).rejects.toThrow(DiskFullError);
        const kept = store.whenDurable(write("other", "2"));
        expect(values(KEY)).toBe("unknown");
        write(KEY, "new");
        clock.endTurn();
        await kept;
        expect(values(KEY)).toEqual(["new"]);
      };
      const directory = openTestDirectory(driver, path());
      const bench = storeOver(hasher, directory.disk);
      await expectTurns(bench);
      bench.store.close();
      directory.close();
      run(({ values }) => expect(values("other")).toEqual(["2"]));
    });
  });
}
