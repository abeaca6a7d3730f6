/** Damage that `gyre verify` reports although every row reads correctly, so that no rewrite of a row repairs it. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { verifyDirectory } from "../../../../src/storage/directory/verify-directory.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { writeLarge } from "../../../support/large-rows.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { type StoreBench, storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const PAGE_BYTES = 4096;
const RENEWED = ["database-renewal-began", "database-renewed"];
let temporary: TemporaryDirectory;
let path: string;
let freeBytes: number;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
  freeBytes = 2 ** 40;
});
afterEach(() => temporary.remove());

/** Too large for the page of its row. */
const textOf = (i: number): string => `value ${i}. ${"x".repeat(600)}`;
const nothing = (): void => undefined;

function change(act: (bytes: Buffer) => void): void {
  const bytes = readFileSync(join(path, "gyre.db"));
  act(bytes);
  writeFileSync(join(path, "gyre.db"), bytes);
}

function flip(bytes: Buffer, at: number, bits: number): void {
  bytes[at] = (bytes[at] ?? 0) ^ bits;
}

/** Before a value stand the types of the columns (place, body in two bytes, bytes), and eight bytes of place. */
function endOfTypes(bytes: Buffer, i: number): number {
  const at = bytes.indexOf(`value ${i}.`) - 8;
  expect([bytes[at - 4], bytes[at - 1]]).toEqual([6, 0]);
  return at;
}

async function tidy({ store }: StoreBench): Promise<void> {
  while (store.tidy(100)) await new Promise((resolve) => setImmediate(resolve));
}

for (const driver of await sqliteDrivers()) {
  const files = createSystemFiles(driver);

  /** Returns the events of the directory. */
  async function run(use: (bench: StoreBench) => unknown): Promise<string[]> {
    const directory = openTestDirectory(driver, path, "process", files, () => ({
      bytes: 0,
      freeBytes,
    }));
    const bench = storeOver(hasher, directory.disk, { valueFiles: directory.values });
    await use(bench);
    bench.clock.endTurn();
    bench.store.close();
    directory.close();
    expect(directory.forgotten).toBe(false);
    return directory.logger.lines.map(({ event }) => event);
  }

  async function fill(rows = 20): Promise<void> {
    await run(({ write }) => {
      for (let i = 0; i < rows; i++) write(`key-${i}`, textOf(i));
    });
    files.makeDirectory(join(path, "values"));
  }

  async function damage(): Promise<string> {
    const parts = { path, driver, hasher, files, onProgress: () => Promise.resolve() };
    const { findings } = await verifyDirectory(parts);
    return findings.flatMap(({ kind, what }) => (kind === "damage" ? [what] : [])).join("; ");
  }

  const requestCheck = (): void => writeFileSync(join(path, "gyre.db.suspect"), "");
  const read =
    (i: number) =>
    ({ values }: StoreBench): void =>
      expect(values(`key-${i}`)).toEqual([textOf(i)]);

  describe(`a corrupt pointer map, with ${driver.name}`, () => {
    // Page 2 has five bytes for each later page: its type and its parent (https://www.sqlite.org/fileformat2.html).
    const breakEntry = (offset: number): void =>
      change((bytes) => flip(bytes, PAGE_BYTES + (bytes.length / PAGE_BYTES - 3) * 5 + offset, 8));

    for (const [offset, fault] of ["Failed to read ptrmap", "Bad ptr map entry"].entries()) {
      test(`is rebuilt although no page is free: ${fault}`, async () => {
        await fill();
        breakEntry(offset);
        expect(await damage()).toContain(fault);
        requestCheck();
        expect(await run(tidy)).toEqual(["database-checked", ...RENEWED]);
        expect(await damage()).toBe("");
        expect(await run(tidy)).toEqual(["database-checked"]);
        expect(await run(read(19))).toEqual([]);
      });
    }

    test("is copied once, however long the node runs", async () => {
      await fill();
      breakEntry(1);
      requestCheck();
      const events = await run(async (bench) => {
        await tidy(bench);
        expect(bench.store.tidy(100)).toBe(false);
      });
      expect(events).toEqual(["database-checked", ...RENEWED]);
    });

    test("is rebuilt after restarts, and once the disk has space for the copy", async () => {
      await fill();
      breakEntry(1);
      requestCheck();
      await run(nothing);
      await run(({ store }) => store.tidy(1));
      freeBytes = 2 ** 20;
      await run(async (bench) => {
        await tidy(bench);
        expect(files.exists(join(path, "gyre.db.smaller"))).toBe(false);
        freeBytes = 2 ** 40;
        await tidy(bench);
      });
      expect(await damage()).toBe("");
    });
  });

  describe(`the columns of a large body, with ${driver.name}`, () => {
    // The row sorts last, beyond the first slice of the repair.
    test("a size that one bit turned from NULL into 0 is noticed by a read, and corrected", async () => {
      await fill(1_100);
      change((bytes) => flip(bytes, endOfTypes(bytes, 999) - 1, 8));
      expect(await run(read(999))).toEqual([]);
      expect(await run(read(999))).toEqual(["database-checked"]);
      expect(await damage()).toBe("");
      expect(await run(read(999))).toEqual([]);
    });

    test("a row with such a size is counted correctly when it is replaced", async () => {
      await fill();
      change((bytes) => flip(bytes, endOfTypes(bytes, 7) - 1, 8));
      await run((bench) => {
        read(7)(bench);
        bench.write("key-7", "small");
      });
      expect(await damage()).toBe("");
    });

    test("a row whose body has a corrupt position is counted correctly when it is replaced", async () => {
      await fill();
      change((bytes) => flip(bytes, endOfTypes(bytes, 7) + 7, 1));
      await run(({ values, write }) => {
        expect(values("key-7")).toBe("unknown");
        write("key-7", "small");
      });
      expect(await damage()).toBe("");
    });

    for (const bytes of ["bytes + 64", "NULL", "1 << 62"]) {
      test(`the size of a value in a file is corrected from ${bytes}`, async () => {
        await run((bench) => writeLarge(bench, "large"));
        const database = driver.open(join(path, "gyre.db"));
        database.exec(`UPDATE large_body SET bytes = ${bytes}`);
        database.close();
        requestCheck();
        await run(nothing);
        expect(await damage()).toBe("");
      });
    }

    test("a body that became a text is repaired, even after its row was replaced", async () => {
      await fill();
      change((bytes) => {
        for (const i of [7, 8]) flip(bytes, endOfTypes(bytes, i) - 2, 1);
        // A text ends at a zero, so that this body seems too short to be stored apart.
        bytes[bytes.indexOf("value 7.")] = 0;
      });
      await run(({ values, write }) => {
        expect(values("key-7")).toBe("unknown");
        write("key-7", textOf(7));
      });
      await run(read(8));
      expect(await damage()).toBe("");
    });
  });
}
