/** When a point is full. The simulator checks what the points hold. */
import { expect, test } from "bun:test";
import { type Parent, takePoint } from "../../../src/backup/repository/take-point.ts";
import type { BackupPageHead, BackupPositions } from "../../../src/core/records/backup-entry.ts";

const HOUR_MS = 3_600_000;
const NOW_MS = 100 * HOUR_MS;
const OLD = { database: "d", sequence: 5, atMs: NOW_MS - HOUR_MS };
const PARENT: Parent = {
  starts: ["s", "t"],
  startedAtMs: OLD.atMs,
  fullAtMs: OLD.atMs,
  forced: 0,
  positions: { a: OLD },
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
  now: Partial<BackupPositions> | null,
  page: Partial<BackupPageHead> = { incomplete: [] },
) {
  const source = {
    positions: () => Promise.resolve(now && { ...NOW, ...now }),
    begin: () => Promise.resolve(),
    page: () => Promise.resolve({ cursor: null, entries: 1_000_000, ...page }),
  };
  return takePoint(source, { ...PARENT, ...parent });
}

test.each<[string, Parameters<typeof read>]>([
  ["a day old", [{ fullAtMs: NOW_MS - 24 * HOUR_MS }, {}]],
  ["a third of --grace-ms", [{ startedAtMs: NOW_MS - 8 * HOUR_MS - 1 }, {}]],
  ["clock has gone back", [{ startedAtMs: NOW_MS + 1 }, {}]],
  ["was forced", [{}, { forced: 1 }]],
  ["every node has restarted", [{}, { starts: ["u", "v"] }]],
  ["a million keys", [{}, {}, { entries: 1_000_001 }]],
  ["a member runs a version without", [{}, null]],
  ["a member runs a version without", [{}, { tooOld: ["a"] }]],
  ["was taken from a version without", [{ positions: null }, {}]],
  ["nodes have changed", [{}, { members: { ...NOW.members, b: null } }]],
  ["another database", [{}, { members: { a: { database: "e", sequence: 9 } } }]],
  ["another database", [{}, { members: { a: { database: "d", sequence: 4 } } }]],
  ["was missing", [{ positions: { a: null } }, {}]],
])("a full point is taken: %s", async (why, given) => {
  expect((await read(...given)).whyFull).toContain(why);
});

test.each<[string, Parameters<typeof read>, number]>([
  ["has shown all its rows", [{}, {}], 9],
  ["has missed a page", [{}, {}, { incomplete: ["a"] }], 5],
  ["was down at the start", [{}, { members: { a: null } }], 5],
  ["may have missed a page of an older node", [{}, {}, {}], 5],
  [
    "has missed a page soon after the parent",
    [{ positions: { a: { ...OLD, atMs: NOW_MS - 120_000 } } }, {}, { incomplete: ["a"] }],
    0,
  ],
])("an increment keeps the right position of a member that %s", async (_name, given, sequence) => {
  expect(await read(...given)).toMatchObject({ whyFull: null, positions: { a: { sequence } } });
});
