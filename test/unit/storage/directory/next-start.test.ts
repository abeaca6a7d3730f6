/** Damage that a running node finds makes the next start check more thoroughly. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type SqliteDriver, SqliteError } from "../../../../src/env/sqlite.ts";
import { BACKUP_PASSES_META } from "../../../../src/storage/contract/meta-names.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { type StoreBench, storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const PAGE_BYTES = 4096;
const ROWS = 300;
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

const name = (i: number): string => `key-${i}`;
/** Too large for the page of its row. */
const textOf = (i: number): string => `value ${i}. ${"x".repeat(2_000)}`;

/** Its disk is full whenever the running backups are deleted. */
function keepingBackups(driver: SqliteDriver): SqliteDriver {
  const open: SqliteDriver["open"] = (file, options) => {
    const database = driver.open(file, options);
    const prepare = database.prepare.bind(database);
    database.prepare = (sql) => {
      const statement = prepare(sql);
      const run = statement.run.bind(statement);
      statement.run = (...values) => {
        if (sql.startsWith("DELETE") && values[0] === BACKUP_PASSES_META)
          throw new SqliteError("full", "database or disk is full");
        run(...values);
      };
      return statement;
    };
    return database;
  };
  return { name: driver.name, open };
}

for (const driver of await sqliteDrivers()) {
  /** Returns what the start logged. */
  function run(
    use: (bench: StoreBench) => void,
    isOnlyCopy = false,
  ): { events: unknown[]; forgotten: unknown } {
    const directory = openTestDirectory(driver, path);
    directory.setOnlyCopy(isOnlyCopy);
    const events = directory.logger.lines.map(({ event, fields }) => [event, fields["isWhole"]]);
    const bench = storeOver(hasher, directory.disk);
    use(bench);
    bench.clock.endTurn();
    bench.store.close();
    directory.close();
    return { events, forgotten: directory.forgotten };
  }

  function fill(): void {
    run(({ write }) => {
      for (let i = 0; i < ROWS; i++) write(name(i), textOf(i));
    });
  }

  function change(act: (bytes: Buffer) => void): void {
    const file = join(path, "gyre.db");
    const bytes = readFileSync(file);
    act(bytes);
    writeFileSync(file, bytes);
  }

  function flipValue(bytes: Buffer): void {
    const at = bytes.indexOf("value 7.");
    bytes[at] = (bytes[at] ?? 0) ^ 1;
  }

  const meetIt = ({ values }: StoreBench): void => expect(values(name(7))).toBe("unknown");
  const nothing = (): void => undefined;

  describe(`a row that cannot be trusted, with ${driver.name}`, () => {
    test("makes the next start check the whole structure, once", () => {
      fill();
      change(flipValue);
      expect(run(meetIt).events).toEqual([]);
      expect(run(nothing)).toEqual({ events: [["database-checked", true]], forgotten: false });
      expect(run(nothing).events).toEqual([]);
    });

    function breakPage(bytes: Buffer): void {
      const page = Math.floor(bytes.indexOf("value 250.") / PAGE_BYTES) * PAGE_BYTES;
      bytes.fill(0, page, page + PAGE_BYTES);
    }

    // To put rows in order would write into a file whose free pages may be rows.
    test("shows a broken page in an only copy: it is served as it is", () => {
      fill();
      change(flipValue);
      change(breakPage);
      run(meetIt, true);
      const before = readFileSync(join(path, "gyre.db"));
      const { events, forgotten } = run(({ values }) => {
        expect(values(name(250))).toBe("unknown");
        expect(values(name(8))).toEqual([textOf(8)]);
      }, true);
      expect(events).toEqual([
        ["database-checked", false],
        ["rows-out-of-order", undefined],
      ]);
      expect(forgotten).toBe(false);
      expect(readFileSync(join(path, "gyre.db"))).toHaveLength(before.length);
    });

    /** Gives the header a list of free pages that begins past the end of the file. */
    function breakFreeList(bytes: Buffer): void {
      bytes.writeUInt32BE(bytes.length, 32);
      bytes.writeUInt32BE(1, 36);
    }

    test.each([
      ["no other damage", nothing, true],
      ["a broken page", breakPage, false],
      ["a broken list of free pages", breakFreeList, false],
    ])("makes an only copy with %s forget its running backups", (_, damage, isWhole) => {
      const passes = new Uint8Array([1]);
      fill();
      run(({ store }) => store.setMetaSoon(BACKUP_PASSES_META, passes), true);
      change(flipValue);
      run((bench) => {
        expect(bench.store.meta.get(BACKUP_PASSES_META)).toEqual(passes);
        meetIt(bench);
      }, true);
      change(damage);
      const { events } = run(({ store, values }) => {
        expect(store.meta.get(BACKUP_PASSES_META)).toBeUndefined();
        expect(values(name(8))).toEqual([textOf(8)]);
      }, true);
      expect(events[0]).toEqual(["database-checked", isWhole]);
    });

    test("fails a start that cannot forget the running backups, and the next start forgets them", () => {
      fill();
      run(({ store }) => store.setMetaSoon(BACKUP_PASSES_META, new Uint8Array([1])), true);
      change(flipValue);
      run(meetIt, true);
      expect(() => openTestDirectory(keepingBackups(driver), path)).toThrow("write to database");
      run(({ store, values }) => {
        expect(store.meta.get(BACKUP_PASSES_META)).toBeUndefined();
        expect(values(name(8))).toEqual([textOf(8)]);
      }, true);
    });

    test("reveals a broken page that no read has hit: the node rebuilds from co-owners", () => {
      fill();
      change(flipValue);
      change(breakPage);
      run(meetIt);
      const { events, forgotten } = run(nothing);
      expect(events).toEqual([
        ["database-checked", false],
        ["rows-put-in-order", undefined],
        ["database-damaged", undefined],
      ]);
      expect(forgotten).toBe(true);
    });
  });

  test(`one row whose form is damaged does not cost the others (${driver.name})`, () => {
    fill();
    change((bytes) => {
      // Before the value stand the types of the columns (place, body in two bytes, no number), and eight bytes of place.
      const at = bytes.indexOf("value 7.") - 8;
      expect([bytes[at - 4], bytes[at - 1]]).toEqual([6, 0]);
      // A text from now on.
      bytes[at - 2] = (bytes[at - 2] ?? 0) ^ 1;
    });
    run(meetIt);
    const next = run(({ values }) => expect(values(name(8))).toEqual([textOf(8)]));
    expect(next).toEqual({ events: [["database-checked", true]], forgotten: false });
  });

  // One flipped bit, and each new value was written over an old one of another key.
  test(`a sequence that is corrupt is recounted, and no value is written over (${driver.name})`, () => {
    fill();
    const database = driver.open(join(path, "gyre.db"));
    database.exec("UPDATE counter SET sequence = sequence - 256");
    database.close();
    const { events, forgotten } = run(({ store, write }) => {
      expect(store.lastSequence()).toBeGreaterThan(ROWS);
      for (let i = 0; i < ROWS; i++) write(`new-${i}`, textOf(i));
    });
    expect({ events, forgotten }).toEqual({
      events: [["database-checked", true]],
      forgotten: false,
    });
    const again = driver.open(join(path, "gyre.db"));
    again.exec("UPDATE counter SET commits = commits - 1");
    again.close();
    expect(run(nothing).forgotten).toBe(false);
    run(({ values }) => {
      for (let i = 0; i < ROWS; i++) expect(values(name(i))).toEqual([textOf(i)]);
    });
  });

  // It has more commits than the young one, so their number says nothing; and it lacks all that was acknowledged since.
  test(`a database that was moved aside, and is put back by hand, rebuilds (${driver.name})`, () => {
    const file = (name: string): string => join(path, name);
    fill();
    fill();
    renameSync(file("gyre.db"), file("away"));
    expect(run(({ write }) => void write("since", "1")).forgotten).toBe(true);
    renameSync(file("away"), file("gyre.db"));
    const back = run(({ store }) => expect(store.isRestoring).toBe(true));
    expect(back).toEqual({ events: [["database-lost-commits", undefined]], forgotten: true });
    expect(run(nothing).forgotten).toBe(false);
  });

  test(`a database behind a symbolic link is refused: its log would be elsewhere (${driver.name})`, () => {
    fill();
    renameSync(join(path, "gyre.db"), join(path, "elsewhere.db"));
    symlinkSync(join(path, "elsewhere.db"), join(path, "gyre.db"));
    expect(() => run(nothing)).toThrow("symbolic link");
  });
}
