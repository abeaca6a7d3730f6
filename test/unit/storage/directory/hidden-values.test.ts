/** A damaged key hides its row, but the file of its large value must not be swept. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { UNSWEPT_META } from "../../../../src/storage/contract/meta-names.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { largeText, writeLarge } from "../../../support/large-rows.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { FailStop, type StoreBench, storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const LARGE = "key-100";
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

describe.each((await sqliteDrivers()).map((driver) => ({ name: driver.name, driver })))(
  "a key that has rotten, with $name",
  ({ driver }) => {
    /** `isUnclean`: the node checks all files, as after a kill. */
    async function run(act: (bench: StoreBench) => Promise<void>, isUnclean = false) {
      const directory = openTestDirectory(driver, path);
      directory.setOnlyCopy(true);
      if (isUnclean) {
        directory.disk.begin();
        directory.disk.setMeta(UNSWEPT_META, Uint8Array.of(1));
        directory.disk.commit();
      }
      const bench = storeOver(hasher, directory.disk, { valueFiles: directory.values });
      try {
        await act(bench);
        bench.clock.endTurn();
        bench.store.close();
      } finally {
        directory.close();
      }
    }

    /** In the row, not in the index, where no content type follows the key. */
    function rot(key: string): void {
      const bytes = readFileSync(join(path, "gyre.db"));
      let rotten = 0;
      for (let at = bytes.indexOf(key); at >= 0; at = bytes.indexOf(key, at + 1)) {
        if (!bytes.subarray(at, at + 150).includes("text/plain")) continue;
        bytes[at] = (bytes[at] ?? 0) ^ 0x80;
        rotten++;
      }
      expect(rotten).toBeGreaterThan(0);
      writeFileSync(join(path, "gyre.db"), bytes);
    }

    test("costs no large value", async () => {
      await run(async (bench) => {
        for (let i = 0; i < 200; i++) bench.write(`key-${String(i).padStart(3, "0")}`, "value");
        await writeLarge(bench, LARGE);
      });
      rot(LARGE);
      const sweep = async ({ store }: StoreBench): Promise<void> => {
        for (let i = 0; i < 6; i++) await store.workers[0]?.step();
      };
      await expect(run(sweep, true)).rejects.toThrow(FailStop);
      await run(async ({ store, key }) => {
        const found = store.read(key(LARGE));
        expect(found.state).toBe("record");
        const value = found.state === "record" ? found.record.siblings[0]?.value : null;
        if (value === null || value === undefined || value instanceof Uint8Array) throw new Error();
        const bytes = await store.values.read(value, 0, 1_000_000);
        expect(new TextDecoder().decode(bytes)).toBe(largeText(LARGE));
      });
    });
  },
);
