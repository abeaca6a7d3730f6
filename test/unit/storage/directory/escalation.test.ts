/** A node that ends itself must come back: a repair that did not help is not tried again. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { createSystemRandom } from "../../../../runtimes/system/system-random.ts";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { REPAIR_MEMORY_MS, REPAIR_PROBATION_MS } from "../../../../src/core/base/limits.ts";
import type { Disk } from "../../../../src/env/disk.ts";
import { SqliteError } from "../../../../src/env/sqlite.ts";
import { openData } from "../../../../src/offline/open-data.ts";
import { RESTORED_MARK, RESTORED_META } from "../../../../src/storage/contract/meta-names.ts";
import { checkDatabase } from "../../../../src/storage/directory/database-check.ts";
import { builtOnce } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import {
  FailStop,
  type LogLine,
  recordingLogger,
  recordOf,
  type StoreBench,
  storeOver,
  TurnClock,
} from "../../../support/store-bench.ts";

type Use = (bench: StoreBench, disk: Disk) => void;

const hasher = await createTestHasher();
const clock = new TurnClock();
const KEYS = Array.from({ length: 50 }, (_, i) => `key-${i}`);
let temporary: TemporaryDirectory;
let path: string;
let isOnlyCopy: boolean;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
  isOnlyCopy = false;
});
afterEach(() => temporary.remove());

const file = (name: string): string => join(path, name);
const isMovedAside = (): boolean => existsSync(file("gyre.db.damaged-1"));
const nothing: Use = () => undefined;
const readAll: Use = ({ values }) => expect(KEYS.map(values)).toEqual(KEYS.map((key) => [key]));

/** A write fails as SQLite would fail it. */
function failWrite(kind: SqliteError["kind"], message = "constraint failed"): Use {
  return ({ write }, disk) => {
    disk.put = (): never => {
      throw new SqliteError(kind, message);
    };
    write("new", "new");
  };
}

function change(act: (bytes: Buffer) => void): void {
  const bytes = readFileSync(file("gyre.db"));
  act(bytes);
  writeFileSync(file("gyre.db"), bytes);
}

for (const driver of await sqliteDrivers()) {
  /** One process. Returns what its start logged. */
  function run(use: Use, onLongStep: (step: string) => void = () => undefined): LogLine[] {
    const logger = recordingLogger();
    const parts = { path, driver, hasher, clock, logger, onLongStep, random: createSystemRandom() };
    const directory = openData({ ...parts, files: createSystemFiles(driver), durability: "power" });
    try {
      directory.setOnlyCopy(isOnlyCopy);
      const bench = storeOver(hasher, directory.disk, { isHeldElsewhere: () => !isOnlyCopy });
      use(bench, directory.disk);
      bench.store.close();
    } finally {
      directory.abandon();
    }
    return logger.lines;
  }

  const exits = (use: Use): void => expect(() => run(use)).toThrow(FailStop);

  const fill = builtOnce(() => {
    run(({ store, write, key }) => {
      for (const each of KEYS) write(each, each);
      store.setSideRow("hint/x", key("hinted"), recordOf(hasher, 1, "v"), null, new Uint8Array(0));
    });
  });

  /** SQLite changes the row and its index entry alike. */
  function update(key: string, set: string): void {
    const database = driver.open(file("gyre.db"));
    database.prepare(`UPDATE record SET ${set} WHERE key = ?`).run(utf8Encode(key));
    database.close();
  }

  /** Damage that no check of the structure finds. */
  function fillWithDamage(): void {
    fill(path);
    update("key-7", "sequence = sequence + 1");
  }

  describe(`a long step of a start is announced, with ${driver.name}`, () => {
    let steps: string[];
    const onLongStep = (step: string): void => void steps.push(step);
    beforeEach(() => {
      steps = [];
      fill(path);
    });

    test("the search for damage", () => {
      checkDatabase({ path, files: createSystemFiles(driver), driver, hasher, onLongStep });
      expect(steps).toEqual(["checking"]);
    });

    test("dropping the indexes of a restored database", () => {
      run(({ store }) => store.meta.set(RESTORED_META, Uint8Array.of(RESTORED_MARK)), onLongStep);
      run(nothing, onLongStep);
      expect(steps).toEqual(["repairing"]);
    });

    test("counting many side rows", () => {
      const database = driver.open(file("gyre.db"));
      database.exec(`WITH RECURSIVE n(i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM n LIMIT 20000)
        INSERT INTO aside SELECT i, key, shelf, place, sequence, note, head, body FROM n, aside`);
      database.close();
      run(nothing, onLongStep);
      expect(steps).toEqual(["checking"]);
    });
  });

  describe(`a row that is wrong in the index too, with ${driver.name}`, () => {
    // Regression: the repair looked only for rows that the index lacked, so every process ended.
    test("gets its position back, and so does one that is damaged later", () => {
      fill(path);
      for (const key of ["key-7", "key-8"]) {
        update(key, "place = place + 64");
        exits(readAll);
        expect(run(readAll)).toMatchObject([{ event: "rows-put-in-order", fields: { lost: 0 } }]);
      }
      expect(isMovedAside()).toBe(false);
    });

    test("is dropped if its key is lost, and the others stay", () => {
      fill(path);
      update("key-7", "key = CAST('key-7x' AS BLOB)");
      exits(({ values }) => void values("key-7x"));
      const lines = run(({ store }) => expect(store.usage().rows).toBe(KEYS.length - 1));
      expect(lines).toMatchObject([{ event: "rows-put-in-order", fields: { lost: 1 } }]);
    });

    test("costs the database if it is misplaced again after the repair", () => {
      fill(path);
      for (let start = 0; start < 2; start++) {
        update("key-7", "place = place + 64");
        exits(readAll);
        run(nothing);
      }
      expect(isMovedAside()).toBe(true);
    });
  });

  describe(`a repair that did not help, with ${driver.name}`, () => {
    test("is followed by a new database, and the log says what stays behind", () => {
      fillWithDamage();
      exits(failWrite("other"));
      exits(failWrite("other", "another error"));
      expect(run(nothing)).toMatchObject([{ event: "database-damaged", fields: { sideRows: 1 } }]);
      expect(isMovedAside()).toBe(true);
      expect(run(nothing)).toEqual([]);
    });

    test("is remembered over other restarts", () => {
      fillWithDamage();
      exits(failWrite("other"));
      run(nothing);
      run(nothing);
      clock.nowMs += REPAIR_MEMORY_MS - 1;
      exits(failWrite("other"));
      run(nothing);
      expect(isMovedAside()).toBe(true);
    });

    test("is not assumed after another symptom much later, or the same one weeks later", () => {
      fillWithDamage();
      exits(failWrite("other", "one"));
      exits((bench, disk) => {
        clock.nowMs += REPAIR_PROBATION_MS;
        failWrite("other", "two")(bench, disk);
      });
      run(nothing);
      clock.nowMs += REPAIR_MEMORY_MS;
      exits(failWrite("other", "two"));
      run(nothing);
      expect(isMovedAside()).toBe(false);
    });

    test("never costs an intact database, since a bug would cost those of all owners", () => {
      fill(path);
      for (let start = 0; start < 3; start++) exits(failWrite("other"));
      expect(run(readAll).map(({ event }) => event)).toContain("exits-unexplained");
    });

    test.each([
      ["NOT NULL constraint failed: aside.body", /^the error .* bug/],
      ["out of memory", /ran out of memory/],
      ["attempt to write a readonly database", /owner/],
      ["database disk image is malformed", /wrong bytes/],
    ])("on an intact database is explained by its own error: %s", (message, advice) => {
      fill(path);
      for (let start = 0; start < 2; start++) exits(failWrite("other", message));
      const line = run(nothing).find(({ event }) => event === "exits-unexplained");
      expect(line?.fields).toMatchObject({
        reason: expect.stringContaining(message),
        driver: driver.name,
        advice: expect.stringMatching(advice),
      });
    });

    test("is not assumed after I/O errors", () => {
      fillWithDamage();
      for (let start = 0; start < 3; start++) exits(failWrite("io"));
      expect(run(nothing)).toEqual([]);
    });

    test("stops the only copy unchanged, and both ways out work", () => {
      fillWithDamage();
      isOnlyCopy = true;
      exits(failWrite("other"));
      exits(failWrite("other"));
      const before = readFileSync(file("gyre.db"));
      for (let start = 0; start < 2; start++) {
        expect(() => run(nothing)).toThrow(
          /did not help.*move gyre.db away.*remove gyre.db.last-exit/,
        );
      }
      expect(readFileSync(file("gyre.db")).equals(before)).toBe(true);
      const record = readFileSync(file("gyre.db.last-exit"));
      rmSync(file("gyre.db.last-exit"));
      run(({ values }) => expect(values("key-8")).toEqual(["key-8"]));
      writeFileSync(file("gyre.db.last-exit"), record);
      renameSync(file("gyre.db"), file("away"));
      run(({ values }) => expect(values("key-8")).toBe("absent"));
      expect(run(nothing)).toEqual([]);
    });

    test("stops the node if it was a new database, until the operator decides", () => {
      fill(path);
      for (let database = 0; database < 2; database++) {
        run(({ write }, disk) => {
          write("key-7", "key-7");
          disk.condemn("malformed");
        });
        update("key-7", "sequence = sequence + 1");
      }
      expect(() => run(nothing)).toThrow(/corrupts data.*remove .*gyre.db.last-exit/);
      rmSync(file("gyre.db.last-exit"));
      expect(run(nothing)).toMatchObject([{ event: "database-damaged" }]);
    });

    test("costs nothing if its record is unreadable", () => {
      fillWithDamage();
      writeFileSync(file("gyre.db.last-exit"), '{"stage":"failed"');
      expect(run(nothing)).toEqual([]);
    });
  });

  test(`a capital in the name of a column costs nothing, with ${driver.name}`, () => {
    for (const column of ["key BLOB", "place INTEGER", "head BLOB"]) {
      fill(path);
      change((bytes) => {
        const at = bytes.indexOf(column, bytes.indexOf("CREATE TABLE record"));
        bytes.write(column.charAt(0).toUpperCase(), at);
      });
      expect(run(readAll)).toMatchObject([
        { event: "database-checked", fields: { isWhole: true } },
      ]);
    }
  });

  test(`a header that forbids writes is repaired, with ${driver.name}`, () => {
    fill(path);
    change((bytes) => void bytes.writeUInt8(6, 18));
    expect(run(readAll)[0]).toMatchObject({ event: "database-repaired" });
  });

  describe(`damage that fails the start with a misleading error, with ${driver.name}`, () => {
    const damages: Readonly<Record<string, (bytes: Buffer) => void>> = {
      "the name of a column": (bytes) => void bytes.write("m", bytes.lastIndexOf("note BLOB")),
      "the schema format": (bytes) => void bytes.writeUInt8(6, 47),
    };
    for (const [what, damage] of Object.entries(damages)) {
      test(`${what}: the database is moved aside, unless it is the only copy`, () => {
        fill(path);
        change(damage);
        expect(run(nothing)).toMatchObject([{ event: "database-damaged" }]);
        fill(path);
        isOnlyCopy = true;
        run(nothing);
        change(damage);
        expect(() => run(nothing)).toThrow("on no other node");
      });
    }
  });
}
