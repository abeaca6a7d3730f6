/** The header's application id and version identify the file and its format. The tables do so too. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { CLUSTER_VERSION_META } from "../../../../src/env/meta-store.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { type StoreBench, storeOver } from "../../../support/store-bench.ts";

const FORMAT = 7;
const APPLICATION = 0x4759_5245;
const driver = await systemDriver();
const hasher = await createTestHasher();
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

/** Returns the events of the log. */
function run(use: (bench: StoreBench) => void): string[] {
  const directory = openTestDirectory(driver, path);
  const bench = storeOver(hasher, directory.disk);
  use(bench);
  bench.clock.endTurn();
  bench.store.close();
  directory.close();
  return directory.logger.lines.map(({ event }) => event);
}

function execute(sql: string): void {
  const database = driver.open(join(path, "gyre.db"));
  database.exec(sql);
  database.close();
}

function storedFormat(): unknown {
  const database = driver.open(join(path, "gyre.db"));
  const row = database.prepare("PRAGMA user_version").get();
  database.close();
  return row?.["user_version"];
}

/** Turns today's database into one of format 4, 5 or 6. */
function lowerTo(format: number): void {
  const columns = ["kinds", "partition_keys", "machines"].slice(format - 4);
  for (const column of columns) execute(`ALTER TABLE counter DROP COLUMN ${column}`);
  execute(`PRAGMA user_version=${format}`);
}

test("a new database has the newest format of the previous release", () => {
  run(({ write }) => write("k", "v"));
  expect(storedFormat()).toBe(FORMAT);
});

test("the cluster version raises the format for good, also if a bit of it flips", () => {
  const mark = ({ store, write }: StoreBench): void => {
    store.meta.set(CLUSTER_VERSION_META, new Uint8Array([1]));
    write("k", "v");
  };
  expect([run(mark), run(mark), storedFormat()]).toEqual([[], [], FORMAT + 1]);
  for (const bit of [0, 1, 2, 3]) {
    execute(`PRAGMA user_version=${(FORMAT + 1) ^ (1 << bit)}`);
    expect(run(({ values }) => expect(values("k")).toEqual(["v"]))).toEqual(["database-checked"]);
    expect(storedFormat()).toBe(FORMAT + 1);
  }
});

describe.each([4, 5, 6])("a database of format %d", (format) => {
  beforeEach(() => {
    run(({ write }) => write("k", "v"));
    lowerTo(format);
  });

  test("is migrated when it opens, and needs no check", () => {
    expect(run(({ values }) => expect(values("k")).toEqual(["v"]))).toEqual([]);
    expect(storedFormat()).toBe(FORMAT);
  });

  test.each([0, 1, 2, 3])("is migrated although bit %d of that number has flipped", (bit) => {
    execute(`PRAGMA user_version=${format ^ (1 << bit)}`);
    expect(run(({ values }) => expect(values("k")).toEqual(["v"]))).toEqual(["database-checked"]);
    expect(storedFormat()).toBe(FORMAT);
    expect(run(({ values }) => expect(values("k")).toEqual(["v"]))).toEqual([]);
  });
});

describe("a database with a flipped bit", () => {
  // Also those that make an older format of it, whose steps would run again, and none at all.
  test.each([0, 1, 2, 3, 6, 30].map((bit) => FORMAT ^ (1 << bit)).concat(0))(
    "in its format, which says %d, is opened whole, and looked at",
    (format) => {
      run(({ write }) => write("k", "v"));
      execute(`PRAGMA user_version=${format}`);
      expect(run(({ values }) => expect(values("k")).toEqual(["v"]))).toEqual(["database-checked"]);
      expect(run(({ values }) => expect(values("k")).toEqual(["v"]))).toEqual([]);
    },
  );

  test("in its application id is not mistaken for another program's", () => {
    run(({ write }) => write("k", "v"));
    execute(`PRAGMA application_id=${APPLICATION ^ 64}`);
    run(({ values }) => expect(values("k")).toEqual(["v"]));
  });
});
