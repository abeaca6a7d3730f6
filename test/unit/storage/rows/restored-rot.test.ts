/** One flipped bit in the key of a restored row. The rows of a database that is found to be a copy are unverified. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SqliteError } from "../../../../src/env/sqlite.ts";
import { RESTORED_MARK, RESTORED_META } from "../../../../src/storage/contract/meta-names.ts";
import { RESTORED_SIDE_TABLE } from "../../../../src/storage/contract/side-tables.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { FailStop, storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const ROWS = 8;
let temporary: TemporaryDirectory;

beforeEach(() => {
  temporary = temporaryDirectory();
});
afterEach(() => temporary.remove());

for (const driver of await sqliteDrivers()) {
  const path = (): string => join(temporary.path, "data");

  /** A database that was found to be a copy, with a flipped bit in its second row: `offset` from the first byte of the key. */
  function rotten(offset: number, bit: number): void {
    const made = openTestDirectory(driver, path());
    const { store, clock, write } = storeOver(hasher, made.disk);
    for (let i = 0; i < ROWS; i++) write(`key-${i}`, `value ${i}`);
    clock.endTurn();
    // As copy-check.ts leaves it.
    store.meta.set(RESTORED_META, new Uint8Array([RESTORED_MARK]));
    store.close();
    made.close();
    const file = join(path(), "gyre.db");
    const bytes = readFileSync(file);
    const isRow = (at: number): boolean => bytes.subarray(at, at + 250).includes("value 1");
    let at = bytes.indexOf("key-1");
    while (!isRow(at)) at = bytes.indexOf("key-1", at + 1);
    bytes[at + offset] = (bytes[at + offset] ?? 0) ^ bit;
    writeFileSync(file, bytes);
  }

  describe(`a restored row with a corrupt key, with ${driver.name}`, () => {
    for (const [what, offset, bit] of [
      ["into that of another row", 4, 4],
      ["into one of its own", 4, 0x40],
      ["in its type", -6, 1],
    ] as const) {
      test(`${what}, is left out, and all others reach the side table`, () => {
        rotten(offset, bit);
        const directory = openTestDirectory(driver, path());
        const { store, clock, key } = storeOver(hasher, directory.disk);
        for (let i = 0; i < 2 * ROWS && store.isRestoring; i++) {
          store.drainRestored(1);
          clock.endTurn();
        }
        expect(store.isRestoring).toBe(false);
        const drained = Array.from({ length: ROWS }, (_, i) =>
          store.sideRowsOf(key(`key-${i}`)).map(({ sideTable }) => sideTable),
        );
        expect(drained).toEqual(drained.map((_, i) => (i === 1 ? [] : [RESTORED_SIDE_TABLE])));
        store.close();
        directory.close();
      });
    }

    test("in the length of its header: the file is discarded where every row has another owner", () => {
      rotten(-8, 1);
      const directory = openTestDirectory(driver, path());
      const { store } = storeOver(hasher, directory.disk, { isHeldElsewhere: () => true });
      expect(() => {
        for (let i = 0; i < 2 * ROWS; i++) store.drainRestored(1);
      }).toThrow(FailStop);
      directory.close();
      const next = openTestDirectory(driver, path());
      expect(next.logger.lines.map(({ event }) => event)).toEqual(["database-damaged"]);
      next.close();
    });

    test("in the length of its header, in the only copy: others are written all the same", async () => {
      rotten(-8, 1);
      const directory = openTestDirectory(driver, path());
      const { store, clock, write, values } = storeOver(hasher, directory.disk);
      const drain = (): void => {
        for (let i = 0; i < ROWS; i++) store.drainRestored(1);
      };
      write("other", "1");
      expect(drain).toThrow(SqliteError);
      clock.endTurn();
      const kept = store.whenDurable(write("other", "2"));
      expect(drain).toThrow(SqliteError);
      clock.endTurn();
      await kept;
      expect(values("other")).toEqual(["2"]);
      store.close();
      directory.close();
    });
  });
}
