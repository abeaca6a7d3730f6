/** The page reader against SQLite itself. PROPERTY_SEED selects other files and queries. */
import { afterAll, describe, expect, test } from "bun:test";
import { closeSync, ftruncateSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { FormatError } from "../../../../src/core/base/errors.ts";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { makeKey } from "../../../../src/core/base/key.ts";
import { LARGE_VALUE_BYTES } from "../../../../src/core/base/limits.ts";
import type { DiskScan, PositionCursor } from "../../../../src/env/disk.ts";
import type { SqliteDatabase } from "../../../../src/env/sqlite.ts";
import { sleep } from "../../../../src/env/worker.ts";
import { BTreePage, columnsOf } from "../../../../src/storage/read-ahead/b-tree-page.ts";
import { PageReader } from "../../../../src/storage/read-ahead/page-reader.ts";
import { RowReadAhead } from "../../../../src/storage/read-ahead/row-read-ahead.ts";
import { SqlitePages } from "../../../../src/storage/read-ahead/sqlite-pages.ts";
import { LargeBodies } from "../../../../src/storage/tables/large-bodies.ts";
import { PAGE_BYTES } from "../../../../src/storage/tables/schema.ts";
import { scanKeys, scanPositions } from "../../../../src/storage/tables/sqlite-scan.ts";
import { prepareStatements, type Statements } from "../../../../src/storage/tables/statements.ts";
import { SeededRandom } from "../../../simulation/seeded-random.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { pagedDatabase, pagesIn, randomName } from "../../../support/paged-database.ts";
import { systemDriver, temporaryDirectory } from "../../../support/sqlite-drivers.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

const SEED = Number(process.env["PROPERTY_SEED"] ?? 1);
const driver = await systemDriver();
const directory = temporaryDirectory();
afterAll(() => directory.remove());

type Query = (statements: Statements, database: SqliteDatabase) => unknown;

/** The matcher takes seconds to walk every byte. */
function textOf(result: unknown): string {
  return JSON.stringify([result], (_, value) =>
    value instanceof Uint8Array ? Buffer.from(value).toString("base64") : value,
  );
}

/** Runs the query on a copy that has only the schema and these parts of the file. The rest is zeros. */
function queryParts(
  bytes: Uint8Array,
  parts: readonly (readonly [number, number])[],
  query: Query,
): unknown {
  const path = join(directory.path, "parts.db");
  const file = openSync(path, "w");
  ftruncateSync(file, bytes.length);
  for (const [at, length] of [[0, PAGE_BYTES] as const, ...parts]) {
    writeSync(file, bytes, at, Math.min(length, bytes.length - at), at);
  }
  const copy = driver.open(path, { readOnly: true });
  try {
    return query(prepareStatements(copy), copy);
  } finally {
    copy.close();
    rmSync(path);
    closeSync(file);
  }
}

function fileWith(rows: number, reserved = 0) {
  const random = new SeededRandom(SEED * 10_000 + rows);
  const path = join(directory.path, `${rows}-${reserved}.db`);
  const { bytes, names, roots } = pagedDatabase(driver, path, random, rows, reserved);
  const database = driver.open(path, { readOnly: true });
  afterAll(() => database.close());
  const statements = prepareStatements(database);
  const name = (): PositionCursor => (random.chance(0.8) ? random.pick(names) : randomName(random));
  const range = (): DiskScan => {
    const { namespace, keyBytes } = name();
    const other = random.pick([name(), ...names.filter((one) => one.namespace === namespace)]);
    return {
      namespace,
      start: random.chance(0.3) ? new Uint8Array(0) : keyBytes,
      end: random.chance(0.4) ? null : other.keyBytes,
      reverse: random.chance(0.5),
      limit: random.pick([1, 2, 7, 40, 150]),
    };
  };
  /** Returns the number of pages fetched. */
  const expectEnough = async (
    fetch: (pages: SqlitePages) => Promise<unknown>,
    query: Query,
  ): Promise<number> => {
    const parts: [number, number][] = [];
    const read = (at: number, length: number): Promise<Uint8Array> => {
      parts.push([at, length]);
      return Promise.resolve(bytes.subarray(at, at + length));
    };
    const open = () => ({ read, timeRead: () => 0, close: () => undefined });
    const pages = new SqlitePages(
      database,
      { clock: new VirtualClock(), mode: "always", open },
      () => false,
    );
    await fetch(pages);
    expect(textOf(queryParts(bytes, parts, query))).toBe(textOf(query(statements, database)));
    return pages.pagesRead;
  };
  const reader = (): PageReader => new PageReader(pagesIn(bytes), 10_000);
  return { random, roots, statements, name, range, expectEnough, reader };
}

describe.each([
  { rows: 4, reserved: 0, depth: 1, runs: 4 },
  { rows: 1_000, reserved: 0, depth: 4, runs: 25 },
  { rows: 1_000, reserved: 12, depth: 4, runs: 10 },
])(
  "a file of $rows rows, with $reserved reserved bytes in each page",
  ({ rows, reserved, depth, runs }) => {
    const { random, roots, statements, name, range, expectEnough, reader } = fileWith(
      rows,
      reserved,
    );

    test("a search finds the row that SQL finds", async () => {
      for (let run = 0; run < 5 * runs; run++) {
        const { namespace, keyBytes } = name();
        const { entry, path } = await reader().find(roots.record, [namespace, keyBytes]);
        const row = statements.get.get(namespace, keyBytes);
        const found: unknown = entry && columnsOf(entry, 4).slice(2);
        expect(found).toEqual(row ? [row["place"], row["sequence"]] : null);
        expect(path.length).toBeGreaterThanOrEqual(depth);
      }
    });

    test("a scan finds the rows that SQL finds, in the same order", async () => {
      for (let run = 0; run < 3 * runs; run++) {
        const scan = range();
        const { namespace, reverse, limit } = scan;
        const end = scan.end === null ? [namespace + 1] : [namespace, scan.end];
        const entries = await reader().scan(
          roots.record,
          { start: [namespace, scan.start], end, reverse },
          limit,
        );
        const expected = scanKeys(statements, scan).map(({ sequence }) => sequence);
        expect(entries.map((entry) => columnsOf(entry, 4)[3])).toEqual(expected);
      }
    });

    test("the fetched pages suffice for a get, with its large body and side rows", async () => {
      for (let run = 0; run < 2 * runs; run++) {
        const row = name();
        const fetched = await expectEnough(
          (pages) =>
            Promise.all([pages.readRow(row, "read", false), pages.readRow(row, "side-row", false)]),
          ({ get, sideRowsOf }, database) => {
            const found = get.get(row.namespace, row.keyBytes);
            return [
              found && new LargeBodies(database).complete(found),
              sideRowsOf.all(row.namespace, row.keyBytes),
            ];
          },
        );
        expect(fetched).toBeLessThan(200);
      }
    });

    test("an insert or a removal also fetches its path in the index", async () => {
      const sql =
        "SELECT 1 FROM record INDEXED BY record_place WHERE (place, namespace, key) >= (?, ?, ?) LIMIT 1";
      for (let run = 0; run < runs / 2; run++) {
        const row = name();
        const use = statements.get.get(row.namespace, row.keyBytes) ? "remove" : "write";
        await expectEnough(
          (pages) => pages.readRow(row, use, false),
          (_, database) => database.prepare(sql).all(row.position, row.namespace, row.keyBytes),
        );
      }
    });

    test("the fetched pages suffice for a scan in key order", async () => {
      for (let run = 0; run < runs; run++) {
        const scan = range();
        await expectEnough(
          (pages) => pages.readRange(scan, scan.limit, false),
          (sql) => scanKeys(sql, scan),
        );
      }
    });

    test("the fetched pages suffice for a scan in ring order", async () => {
      for (let run = 0; run < runs; run++) {
        const first = name();
        const from = first.position;
        const to = from + random.pick([1, 2 ** 17, 2 ** 48]);
        const scan = {
          from,
          to,
          after: random.chance(0.5) ? first : null,
          limit: random.pick([1, 5, 20]),
        };
        await expectEnough(
          (pages) => pages.readRange({ ...scan, use: "head" }, scan.limit, true),
          (sql) => scanPositions(sql, scan),
        );
      }
    });
  },
);

test("a scan of damaged pages with hundreds of cells decodes a bounded number of them", async () => {
  let decoded = 0;
  class CountedPage extends BTreePage {
    override payload(cell: number) {
      decoded++;
      return super.payload(cell);
    }
  }
  /** An interior page whose cells all have the entry (1). All but the first lead to `others`. */
  const interior = (cells: number, first: number, others: number): BTreePage => {
    const bytes = Buffer.alloc(PAGE_BYTES);
    bytes.set([2, 0, 0, cells >> 8, cells & 255, 0, 0, 0, 0, 0, 0, others]);
    for (let cell = 0; cell < cells; cell++)
      bytes.writeUInt16BE(cell === 0 ? 4_000 : 4_007, 12 + 2 * cell);
    bytes.set([0, 0, 0, first, 2, 2, 9, 0, 0, 0, others, 2, 2, 9], 4_000);
    return new CountedPage(bytes);
  };
  const source = pagesIn(new Uint8Array(0));
  source.recent.set(2, interior(600, 3, 2));
  source.recent.set(3, new BTreePage(Uint8Array.of(10, 0, 0, 0, 0)));
  const scan = new PageReader(source, 100).scan(
    2,
    { start: [0], end: null, reverse: false },
    1_000,
  );
  expect(await scan.catch((error: unknown) => error)).toBeInstanceOf(FormatError);
  expect(decoded).toBeLessThan(2_000);
});

test("a slow fetch of large bodies does not pass for a hung one, although each read brings many pages", async () => {
  const path = join(directory.path, "large-bodies.db");
  pagedDatabase(driver, path, new SeededRandom(SEED), 0);
  const database = driver.open(path);
  const key = makeKey(await createTestHasher(), parseNamespaceId(1), "k");
  database.prepare("INSERT INTO record VALUES (1, ?, 0, 1, x'01', x'')").run(key.bytes);
  const siblings = new Uint8Array(3 * LARGE_VALUE_BYTES);
  database.prepare("INSERT INTO large_body VALUES (1, 0, ?, NULL)").run(siblings);
  const bytes = readFileSync(path);
  const clock = new VirtualClock();
  const read = (at: number, length: number): Promise<Uint8Array> =>
    sleep(clock, 400).then(() => bytes.subarray(at, at + length));
  const open = () => ({ read, timeRead: () => 0, close: () => undefined });
  const pages = new SqlitePages(database, { clock, mode: "always", open }, () => false);
  const disk = { pages, sideTableUsage: () => new Map() };
  const readAhead = new RowReadAhead(disk, clock, () => false);
  const wait = { queue: "clients", maxMs: 10_000 } as const;
  const fetched = readAhead.before([key], "read", wait, () => pages.pagesRead);
  await clock.run(10_000);
  database.close();
  expect(readAhead.hungFetches).toBe(0);
  expect(await fetched).toBeGreaterThan(siblings.length / PAGE_BYTES);
});
