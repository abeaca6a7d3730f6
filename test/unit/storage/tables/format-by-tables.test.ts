/** The header's application id and version identify the file and its format. The tables do so too. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { join } from "node:path";
import {
  HAS_KINDS_META,
  HAS_MACHINES_META,
  HAS_PARTITION_KEYS_META,
  HAS_TRANSACTIONS_META,
} from "../../../../src/env/meta-store.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { type StoreBench, storeOver } from "../../../support/store-bench.ts";

const FORMAT = 4;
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

test("a database gets the next format with its first kind, and keeps it", () => {
  const mark = ({ store, write }: StoreBench): void => {
    store.meta.set(HAS_KINDS_META, new Uint8Array([1]));
    write("k", "v");
  };
  run(({ write }) => write("plain", "v"));
  expect(storedFormat()).toBe(FORMAT);
  expect([run(mark), run(mark), storedFormat()]).toEqual([[], [], FORMAT + 1]);
  execute(`PRAGMA user_version=${FORMAT}`);
  expect(run(({ values }) => expect(values("k")).toEqual(["v"]))).toEqual(["database-checked"]);
  expect(storedFormat()).toBe(FORMAT + 1);
});

test.each([
  [HAS_PARTITION_KEYS_META, HAS_KINDS_META],
  [HAS_KINDS_META, HAS_PARTITION_KEYS_META],
])("with %s and then %s it has format 6, also after a bit flips", (first, second) => {
  run(({ write }) => write("k", "v"));
  for (const name of [first, second]) run(({ store }) => store.meta.set(name, new Uint8Array([1])));
  expect(storedFormat()).toBe(6);
  for (const flipped of [2, 4, 7, 14]) {
    execute(`PRAGMA user_version=${flipped}`);
    expect(run(({ values }) => expect(values("k")).toEqual(["v"]))).toEqual(["database-checked"]);
    expect(storedFormat()).toBe(6);
  }
});

test.each([HAS_MACHINES_META, HAS_TRANSACTIONS_META])(
  "with %s it has format 7, also after a bit flips",
  (name) => {
    run(({ write }) => write("k", "v"));
    run(({ store }) => store.meta.set(name, new Uint8Array([1])));
    expect(storedFormat()).toBe(7);
    for (const flipped of [3, 5, 6, 15]) {
      execute(`PRAGMA user_version=${flipped}`);
      expect(run(({ values }) => expect(values("k")).toEqual(["v"]))).toEqual(["database-checked"]);
      expect(storedFormat()).toBe(7);
    }
  },
);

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
