/** When a point is full. The simulator checks what the points hold. */
import { expect, test } from "bun:test";
import { type Parent, takePoint } from "../../../../src/backup/repository/take-point.ts";
import {
  type BackupPageHead,
  type BackupPositions,
  STARTING_OVER,
} from "../../../../src/core/records/backup-entry.ts";

const HOUR_MS = 3_600_000;
const NOW_MS = 100 * HOUR_MS;
const OLD = { database: "d", sequence: 5, atMs: NOW_MS - HOUR_MS };
const PARENT: Parent = {
  starts: ["s", "t"],
  startedAtMs: OLD.atMs,
  fullAtMs: OLD.atMs,
  forced: 0,
  positions: { a: OLD },
  chainEntries: { full: 100_000_000, increments: 0 },
};
const NOW: BackupPositions = {
  starts: ["t", "u"],
  members: { a: { database: "d", sequence: 9 } },
  ...{
    tooOld: [],
    fromMs: NOW_MS,
    toMs: NOW_MS,
    graceMs: 24 * HOUR_MS,
    writeLifeMs: 120_000,
    forced: 0,
  },
};

function read(
  parent: Partial<Parent>,
  now: Partial<BackupPositions>,
  page: Partial<BackupPageHead> = {},
) {
  const source = {
    positions: () => Promise.resolve({ ...NOW, ...now }),
    begin: () => Promise.resolve(),
    page: () => Promise.resolve({ cursor: null, entries: 1_000_000, incomplete: [], ...page }),
  };
  return takePoint(source, { ...PARENT, ...parent });
}

test.each<[string, Parameters<typeof read>]>([
  ["a day old", [{ fullAtMs: NOW_MS - 24 * HOUR_MS }, {}]],
  ["a third of --grace-ms", [{ startedAtMs: NOW_MS - 8 * HOUR_MS - 1 }, {}]],
  ["clock has gone back", [{ startedAtMs: NOW_MS + 1 }, {}]],
  ["was forced", [{}, { forced: 1 }]],
  ["every node has restarted", [{}, { starts: ["u", "v"] }]],
  ["a member runs a version without", [{}, { tooOld: ["a"] }]],
  ["was taken from a version without", [{ positions: null }, {}]],
  ["nodes have changed", [{}, { members: { ...NOW.members, b: null } }]],
  ["another database", [{}, { members: { a: { database: "e", sequence: 9 } } }]],
  ["another database", [{}, { members: { a: { database: "d", sequence: 4 } } }]],
  ["was missing", [{ positions: { a: null } }, {}]],
])("a full point is taken: %s", async (why, given) => {
  expect((await read(...given)).whyFull).toContain(why);
});

/** Serves pages with these numbers of entries. `begun` has the reason of each point that was begun. */
async function readPages(
  parent: Partial<Parent>,
  pages: readonly (number | typeof STARTING_OVER)[],
  now: readonly Partial<BackupPositions>[] = [],
) {
  const begun: (string | null)[] = [];
  const positions = [...now];
  const left = [...pages];
  const source = {
    positions: () => Promise.resolve({ ...NOW, ...positions.shift() }),
    begin: (whyFull: string | null) => Promise.resolve(void begun.push(whyFull)),
    page: () => {
      const page = left.shift() ?? 0;
      if (typeof page !== "number") return Promise.resolve({ ...page, entries: 0 });
      return Promise.resolve({
        cursor: left.length > 0 ? "more" : null,
        entries: page,
        incomplete: [],
      });
    },
  };
  const { chainEntries } = await takePoint(source, { ...PARENT, ...parent });
  return { begun, chainEntries };
}

test.each([
  [100_000_000, 50_000_000],
  [2_001, 1_001],
  [10, 1_000],
  [0, 1_000],
])(
  "after a full point of %d entries, the next is due at %d, before any page is read",
  async (full, due) => {
    expect(await readPages({ chainEntries: { full, increments: due - 1 } }, [3, 4])).toEqual({
      begun: [null],
      chainEntries: { full, increments: due + 6 },
    });
    expect(await readPages({ chainEntries: { full, increments: due } }, [3, 4])).toEqual({
      begun: [expect.stringContaining("half as many")],
      chainEntries: { full: 7, increments: 0 },
    });
  },
);

test("an increment is kept, however many keys were loaded before it", async () => {
  const members = { a: { database: "d", sequence: OLD.sequence + 9_000_000 } };
  const empty = { chainEntries: { full: 0, increments: 0 } };
  expect(await readPages(empty, [8_999_999, 1], [{ members }, { members }])).toEqual({
    begun: [null],
    chainEntries: { full: 0, increments: 9_000_000 },
  });
});

test("an increment is kept if its generation turns a day old while it is read", async () => {
  const parent = { fullAtMs: NOW_MS - 24 * HOUR_MS + 1 };
  expect((await readPages(parent, [1], [{}, { toMs: NOW_MS + 1 }])).begun).toEqual([null]);
});

test("an increment that chases appends gives way to a full point, at twice the keys that can have existed", async () => {
  const parent = { chainEntries: { full: 5_000, increments: 996 } };
  expect((await readPages(parent, [12_000, 1])).begun).toEqual([null]);
  expect(await readPages(parent, [12_000, 1, 7])).toEqual({
    begun: [null, expect.stringContaining("arrived faster")],
    chainEntries: { full: 7, increments: 0 },
  });
});

test("a full point that starts over counts its entries once", async () => {
  const { chainEntries } = await readPages({ positions: null }, [5, STARTING_OVER, 7]);
  expect(chainEntries).toEqual({ full: 7, increments: 0 });
});

test.each<[string, Parameters<typeof read>, number]>([
  ["has shown all its rows", [{}, {}], 9],
  ["has missed a page", [{}, {}, { incomplete: ["a"] }], 5],
  ["was down at the start", [{}, { members: { a: null } }], 5],
  [
    "has missed a page soon after the parent",
    [{ positions: { a: { ...OLD, atMs: NOW_MS - 120_000 } } }, {}, { incomplete: ["a"] }],
    0,
  ],
])("an increment keeps the right position of a member that %s", async (_name, given, sequence) => {
  expect(await read(...given)).toMatchObject({ whyFull: null, positions: { a: { sequence } } });
});
