/** The contract of SqliteDriver (src/env/sqlite.ts), where the libraries behind it differ. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import {
  IN_MEMORY,
  type SqliteDatabase,
  SqliteError,
  type SqlValue,
} from "../../../src/env/sqlite.ts";
import { pragmaNumber } from "../../../src/storage/tables/schema.ts";
import {
  RUNTIME,
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";

let database: SqliteDatabase;
let temporary: TemporaryDirectory;

function select(expression: string, ...values: SqlValue[]): SqlValue | undefined {
  return database.prepare(`SELECT ${expression} AS value`).get(...values)?.["value"];
}

function kindOfFailure(act: () => unknown): SqliteError["kind"] | "none" {
  try {
    act();
    return "none";
  } catch (error) {
    if (error instanceof SqliteError) return error.kind;
    throw error;
  }
}

/** An empty blob that is bound as NULL would end a restored node at its first tombstone. */
const EMPTY_BLOBS: [string, () => SqlValue][] = [
  ["a new array", () => new Uint8Array(0)],
  ["the end of an array", () => new Uint8Array(4).subarray(4)],
  ["a view of an empty buffer", () => new Uint8Array(new ArrayBuffer(0))],
  ["an encoded string", () => new TextEncoder().encode("")],
  ["a column that was read", () => select("x''") ?? null],
];

const VALUES: [string, SqlValue][] = [
  ["NULL", null],
  ["an empty string", ""],
  ["a string beyond ASCII", "\ufeffé😀"],
  ["an empty blob", new Uint8Array(0)],
  ["a view into a larger buffer", new Uint8Array([1, 0, 255, 4]).subarray(1, 3)],
  ["zero", 0],
  ["2^32", 2 ** 32],
  ["the largest safe integer", Number.MAX_SAFE_INTEGER],
  ["the smallest safe integer", Number.MIN_SAFE_INTEGER],
  ["a fraction", 0.1],
];

test("loading the drivers prints no warning about SQLite", () => {
  const support = new URL("../../support/sqlite-drivers.ts", import.meta.url).href;
  const script = `import(${JSON.stringify(support)}).then((each) => each.sqliteDrivers())`;
  const args = [RUNTIME === "deno" ? "eval" : "--eval", script];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
  expect([status, stderr.match(/.*sqlite.*/gi)]).toEqual([0, null]);
});

for (const driver of await sqliteDrivers()) {
  describe(driver.name, () => {
    beforeEach(() => {
      database = driver.open(IN_MEMORY);
      temporary = temporaryDirectory();
    });
    afterEach(() => {
      database.close();
      temporary.remove();
    });

    test("opens and attaches databases whose paths have a symbolic link", () => {
      const link = join(temporary.path, "link");
      symlinkSync(".", link);
      const written = driver.open(join(link, "a.db"));
      written.exec("CREATE TABLE items (value); INSERT INTO items VALUES (7)");
      written.close();
      driver.open(join(link, "a.db"), { readOnly: true }).close();
      database.prepare("ATTACH ? AS linked").run(join(link, "a.db"));
      expect(select("(SELECT value FROM linked.items)")).toBe(7);
    });

    test.each(EMPTY_BLOBS)("binds an empty blob as a blob: %s", (_, make) => {
      database.exec("CREATE TABLE blobs (bytes BLOB NOT NULL) STRICT");
      database.prepare("INSERT INTO blobs VALUES (?)").run(make());
      const equal = database.prepare("SELECT length(bytes) AS n FROM blobs WHERE bytes = ?");
      expect([equal.get(make()), equal.all(make())]).toEqual([{ n: 0 }, [{ n: 0 }]]);
    });

    test.each(VALUES)("returns what it has stored: %s", (_, value) => {
      database.exec("CREATE TABLE items (value INTEGER)");
      database.prepare("INSERT INTO items VALUES (?)").run(value);
      expect(select("(SELECT value FROM items)")).toStrictEqual(value);
    });

    test("returns blobs as plain arrays, which the next execution leaves alone", () => {
      const echo = database.prepare("SELECT ? AS bytes");
      const first = echo.get(Uint8Array.of(1))?.["bytes"];
      echo.get(Uint8Array.of(2));
      expect([first?.constructor, first]).toEqual([Uint8Array, Uint8Array.of(1)]);
    });

    test.each(["9007199254740993", "9223372036854775807", "-9223372036854775808"])(
      "rounds the integer %s, which damage may leave in a row",
      (digits) => {
        const statement = database.prepare(`SELECT ${digits} AS value`);
        const row = { value: Number(digits) };
        expect([statement.get(), statement.all()]).toEqual([row, [row]]);
      },
    );

    test("returns undefined for a missing row", () => {
      expect(database.prepare("SELECT 1 WHERE false").get()).toBeUndefined();
    });

    test("executes an empty list of statements", () => {
      expect(kindOfFailure(() => database.exec(""))).toBe("none");
    });

    test.each(["run", "get", "all"] as const)(
      "reports the failed commit of a write that returns rows: %s",
      (method) => {
        database.exec(`PRAGMA foreign_keys=ON; CREATE TABLE parent (id PRIMARY KEY);
          CREATE TABLE child (id REFERENCES parent DEFERRABLE INITIALLY DEFERRED)`);
        const insert = database.prepare("INSERT INTO child VALUES (1) RETURNING id");
        expect(kindOfFailure(() => insert[method]())).toBe("other");
      },
    );

    test("can repeat a statement that has failed, and none after it is closed", () => {
      database.exec("CREATE TABLE items (id UNIQUE)");
      const insert = database.prepare("INSERT INTO items VALUES (?)");
      const kinds = [1, 1, 2].map((id) => kindOfFailure(() => insert.run(id)));
      expect(kinds).toEqual(["none", "other", "none"]);
      database.close();
      expect(kindOfFailure(() => insert.run(3))).toBe("other");
    });

    test("classifies a full database, and a file that is none", () => {
      database.exec("PRAGMA max_page_count=3; CREATE TABLE blobs (bytes)");
      const insert = database.prepare("INSERT INTO blobs VALUES (zeroblob(100000))");
      expect(kindOfFailure(() => insert.run())).toBe("full");

      const file = join(temporary.path, "text");
      writeFileSync(file, "text ".repeat(1000));
      const text = driver.open(file);
      expect(kindOfFailure(() => text.exec("PRAGMA schema_version"))).toBe("not-a-database");
      text.close();
    });

    test("reports a locked database without waiting", () => {
      const file = join(temporary.path, "locked.db");
      const [first, second] = [driver.open(file), driver.open(file)];
      expect(second.prepare("PRAGMA busy_timeout").get()).toEqual({ timeout: 0 });
      first.exec("BEGIN EXCLUSIVE");
      expect(kindOfFailure(() => second.exec("BEGIN EXCLUSIVE"))).toBe("busy");
      for (const each of [first, second]) each.close();
    });

    test("frees all the pages that an incremental vacuum names", () => {
      database.exec(`PRAGMA auto_vacuum=INCREMENTAL; CREATE TABLE blobs (bytes);
        INSERT INTO blobs VALUES (zeroblob(1000000)); DELETE FROM blobs`);
      const before = pragmaNumber(database, "freelist_count");
      database.exec("PRAGMA incremental_vacuum(10)");
      expect(pragmaNumber(database, "freelist_count")).toBe(before - 10);
    });
  });
}
