/** One flipped bit in a key hides the rows beside it: in real files, at the edges of pages and in the middle of them. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { RING_POSITIONS } from "../../../../src/core/base/key.ts";
import { SqliteError } from "../../../../src/env/sqlite.ts";
import { RowDigester } from "../../../../src/storage/contract/row-digest.ts";
import { RangeScan } from "../../../../src/storage/trees/range-scan.ts";
import { Trees } from "../../../../src/storage/trees/trees.ts";
import { builtOnce, openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { FailStop, type StoreBench, storeOver, walkAsTrees } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const ROWS = 3_000;
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

/** Where the bytes stand that name the types of a row's columns, from its key's first one (https://www.sqlite.org/fileformat2.html 2.1). */
const NAMESPACE_TYPE = -8;
const POSITION_TYPE = -6;
const HEAD_TYPE = -3;
const BODY_TYPE = -1;

const name = (i: number): string => `key-${String(i).padStart(5, "0")}`;
const textOf = (i: number): string => `${"x".repeat(60)} value ${i}`;

function buildTree({ store }: StoreBench): void {
  walkAsTrees(store, 256, ROWS);
}

/** The rows that a pass finds, and whether the Merkle trees may then shorten the proof of a copy. */
function passAndProof({ store }: StoreBench): [number, boolean] {
  const scan = {
    namespace: 1,
    limit: 500,
    rowsMax: 400,
    bytesMax: 2 ** 20,
    mask: Uint8Array.of(1, 1),
  };
  let rows = 0;
  for (let start: Uint8Array | null = new Uint8Array(0); start !== null;) {
    const run = store.scanRun({ ...scan, start, content: "bodies" });
    rows += run.rows.length;
    start = run.next;
  }
  const trees = new Trees({
    store: { ...store, walk: { ...store.walk, cursors: [] }, usage: () => store.usage() },
    digester: new RowDigester(hasher, new Uint8Array(32)),
    world: () => ({ layout: 1, partitions: 2, policyOf: () => "default", namespaces: () => [1] }),
    onUnreadable: () => undefined,
  });
  while (trees.step(256));
  return [rows, trees.accountForAllRows];
}

function scrub({ store }: StoreBench): void {
  const scan = new RangeScan(store, { from: 0, to: RING_POSITIONS });
  while (scan.next(256) !== null);
}

for (const driver of await sqliteDrivers()) {
  function run(
    use: (bench: StoreBench) => void,
    isOnlyCopy = false,
  ): ReturnType<typeof openTestDirectory> {
    const directory = openTestDirectory(driver, path);
    directory.setOnlyCopy(isOnlyCopy);
    const bench = storeOver(hasher, directory.disk);
    try {
      use(bench);
      bench.clock.endTurn();
      bench.store.close();
    } finally {
      directory.close();
    }
    return directory;
  }

  const fill = builtOnce(() => {
    run((bench) => {
      for (let i = 0; i < ROWS; i++) bench.write(name(i), textOf(i));
    });
  });

  /**
   * In the row itself, where its value follows, or in the index; and in what a page that was split has left behind. `offset`: of the
   * byte from the key's first one.
   */
  function rot(text: string, bit: number, offset = 0, where: "row" | "index" = "row"): void {
    const file = join(path, "gyre.db");
    const bytes = readFileSync(file);
    const before = Uint8Array.from(bytes);
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1)) {
      const isRow = bytes.subarray(at, at + 250).includes("x".repeat(60));
      if (isRow !== (where === "row")) continue;
      bytes[at + offset] = (bytes[at + offset] ?? 0) ^ bit;
    }
    expect(bytes.equals(before)).toBe(false);
    writeFileSync(file, bytes);
  }

  /** That nothing is missing, by key and in a list. */
  function expectAll({ store, values }: StoreBench): void {
    const numbers = Array.from({ length: ROWS }, (_, i) => i);
    expect(numbers.map((i) => values(name(i)))).toEqual(numbers.map((i) => [textOf(i)]));
    const { rows } = store.scan({
      namespace: 1,
      start: utf8Encode("key-"),
      end: utf8Encode("key."),
      reverse: false,
      limit: ROWS + 1,
    });
    expect(rows).toHaveLength(ROWS);
    expect(store.usage().rows).toBe(ROWS);
  }

  describe(`a key that is corrupt, with ${driver.name}`, () => {
    test.each([
      ["full", "database or disk is full"],
      ["other", "unable to open database file"],
    ] as const)("loses nothing if its repair cannot spill: %s, %s", (kind, message) => {
      fill(path);
      rot(name(704), 0x80);
      expect(() => run(scrub)).toThrow(FailStop);
      const open: typeof driver.open = (file, options) => {
        const database = driver.open(file, options);
        const exec = database.exec.bind(database);
        database.exec = (sql): void => {
          if (sql.startsWith("CREATE INDEX record_place")) throw new SqliteError(kind, message);
          exec(sql);
        };
        return database;
      };
      expect(() => openTestDirectory({ ...driver, open }, path)).toThrow(message);
      run(expectAll);
    });

    for (const [at, bit] of [
      [0, 0x80],
      [7, 0x10],
      [704, 0x80],
      [1_770, 1],
      [ROWS - 1, 0x10],
    ] as const) {
      test(`row ${at}, bit ${bit}: the process ends when a tree is built, and the next start has all rows`, () => {
        fill(path);
        rot(name(at), bit);
        expect(() => run(buildTree)).toThrow(FailStop);
        const next = run(expectAll);
        expect(next.forgotten).toBe(false);
        expect(next.logger.lines).toMatchObject([
          { event: "rows-put-in-order", fields: { lost: 0 } },
        ]);
        expect(existsSync(join(path, "gyre.db.disordered"))).toBe(false);
        run(buildTree);
      });
    }

    for (const [reverse, at] of [
      [false, 704],
      [false, 0],
      [true, 704],
      [true, ROWS - 1],
    ] as const) {
      test(`is found by a list of a prefix that it would interrupted at ${at}, ${reverse ? "backwards" : "forwards"}`, () => {
        fill(path);
        rot(name(at), reverse ? 0x08 : 0x10);
        const range = { namespace: 1, start: utf8Encode("key-"), end: utf8Encode("key.") };
        const list = ({ store }: StoreBench): void =>
          void store.scan({ ...range, reverse, limit: ROWS + 1 });
        expect(() => run(list)).toThrow(FailStop);
        run(expectAll);
      });
    }

    test("was rewritten in the meantime: what it held before is lost, and the node is rebuilding", () => {
      fill(path);
      rot(name(704), 0x80);
      run((bench) => {
        expect(bench.values(name(704))).toBe("absent");
        bench.write(name(704), "new");
      });
      expect(() => run(buildTree)).toThrow(FailStop);
      const next = run((bench) => expect(bench.values(name(704))).toEqual(["new"]));
      expect(next.forgotten).toBe(true);
      expect(next.logger.lines).toMatchObject([{ fields: { lost: 1 } }]);
    });

    // Regression: the hidden row existed twice, so the old value came back once the tombstone was reaped.
    test("hid a row that was deleted in the meantime: the old value does not come back when the tombstone goes", () => {
      fill(path);
      rot(name(1_001), 0x80);
      const hidden = name(1_002);
      run((bench) => {
        expect(bench.values(hidden)).toBe("absent");
        bench.write(hidden, "tombstone");
      });
      expect(() => run(buildTree)).toThrow(FailStop);
      const next = run((bench) => {
        const { store } = bench;
        expect(bench.values(name(1_001))).toEqual([textOf(1_001)]);
        expect(bench.values(hidden)).toEqual(["tombstone"]);
        expect(store.usage().rows).toBe(ROWS);
        const key = bench.key(hidden);
        expect(store.remove([{ key, sequence: store.read(key).sequence }])).toEqual([true]);
        expect(bench.values(hidden)).toBe("absent");
      });
      expect(next.forgotten).toBe(true);
      expect(next.logger.lines).toMatchObject([{ fields: { lost: 1 } }]);
      run(buildTree);
    });

    test("hid a row that was deleted and reaped in the meantime: the old value does not come back", () => {
      fill(path);
      rot(name(1_001), 0x80);
      const hidden = name(1_002);
      run(({ store, key, values, write }) => {
        write(hidden, "tombstone");
        expect(store.remove([{ key: key(hidden), sequence: store.lastSequence() }])).toEqual([
          true,
        ]);
        expect(values(hidden)).toBe("absent");
      });
      expect(() => run(buildTree)).toThrow(FailStop);
      const next = run(({ values }) => {
        expect(values(hidden)).toBe("absent");
        for (const i of [1_000, 1_001, 1_003]) expect(values(name(i))).toEqual([textOf(i)]);
      });
      expect(next.forgotten).toBe(true);
      run(buildTree);
    });

    test("is damaged in the index too: the key is unrecoverable, and the node rebuilds", () => {
      fill(path);
      rot(name(704), 0x80);
      rot(name(704), 0x40, 0, "index");
      expect(() => run(buildTree)).toThrow(FailStop);
      const next = run((bench) => {
        expect(bench.values(name(704))).toBe("absent");
        expect(bench.values(name(705))).toEqual([textOf(705)]);
        expect(bench.store.usage().rows).toBe(ROWS - 1);
      });
      expect(next.forgotten).toBe(true);
      run(buildTree);
    });
  });

  describe(`a page that the disk did not write, with ${driver.name}`, () => {
    test("has left a row out that the index still names: the node is rebuilding", () => {
      fill(path);
      const file = join(path, "gyre.db");
      const before = readFileSync(file);
      run((bench) => bench.write(`${name(704)}+`, textOf(704)));
      const bytes = readFileSync(file);
      const isRow = (at: number): boolean => bytes.subarray(at, at + 250).includes("x".repeat(60));
      let at = bytes.indexOf(`${name(704)}+`);
      while (!isRow(at)) at = bytes.indexOf(`${name(704)}+`, at + 1);
      const page = at - (at % 4096);
      before.copy(bytes, page, page, page + 4096);
      writeFileSync(file, bytes);
      expect(() => run(scrub)).toThrow(FailStop);
      const next = run(expectAll);
      expect(next.logger.lines).toMatchObject([
        { event: "rows-put-in-order", fields: { lost: 1 } },
      ]);
      expect(next.forgotten).toBe(true);
      run(scrub);
    });
  });

  describe(`another column that is corrupt, with ${driver.name}`, () => {
    test("the namespace: the scrub, which scans by position, finds that rows are missed", () => {
      fill(path);
      rot(name(704), 1, NAMESPACE_TYPE);
      expect(() => run(scrub)).toThrow(FailStop);
      run(expectAll);
      run(scrub);
    });

    test("the namespace: a pass ends early without an error, and the trees disagree with the row count", () => {
      fill(path);
      run((bench) => expect(passAndProof(bench)).toEqual([ROWS, true]));
      rot(name(704), 8, NAMESPACE_TYPE);
      run((bench) => expect(passAndProof(bench)).toEqual([704, false]));
    });

    test("a value: a pass leaves its row out", () => {
      fill(path);
      rot(textOf(704), 1, 62);
      run((bench) => expect(passAndProof(bench)).toEqual([ROWS - 1, true]));
    });

    test("the position: a write would find the index broken", () => {
      fill(path);
      rot(name(704), 1, name(704).length + 5);
      expect(() => run((bench) => bench.write(name(704), "new"))).toThrow(FailStop);
      run(expectAll);
      run((bench) => bench.write(name(704), "new"));
    });

    // Regression: a scan by position ended there as if complete, so the trees lacked all later rows.
    test("the position in the index: the scrub finds that more rows follow", () => {
      fill(path);
      rot(name(704), 0x40, -8, "index");
      expect(() => run(scrub)).toThrow(FailStop);
      run(expectAll);
      run(scrub);
    });

    test("the type of a column: the row is unknown, and can be rewritten", () => {
      for (const type of [HEAD_TYPE, BODY_TYPE]) {
        fill(path);
        rot(name(704), 1, type);
        run((bench) => {
          expect(bench.values(name(704))).toBe("unknown");
          buildTree(bench);
          bench.write(name(704), textOf(704));
        });
        run(expectAll);
      }
    });

    test("more than can be put in order: an only copy serves what can be read", () => {
      fill(path);
      rot(name(704), 2, POSITION_TYPE);
      expect(() => run(buildTree, true)).toThrow(FailStop);
      for (let start = 0; start < 2; start++) {
        const next = run((bench) => {
          buildTree(bench);
          expect(bench.values(name(703))).toEqual([textOf(703)]);
        }, true);
        expect(next.logger.lines).toMatchObject([{ event: "rows-out-of-order" }]);
      }
    });
  });
}
