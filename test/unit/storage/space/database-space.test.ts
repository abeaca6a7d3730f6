import { afterEach, beforeEach, expect, test } from "bun:test";
import { statSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { createSystemRandom } from "../../../../runtimes/system/system-random.ts";
import type { AtomicOperation, AtomicWrite } from "../../../../src/core/atomic/apply.ts";
import { promiseRecord } from "../../../../src/core/atomic/columns.ts";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { mergeRecords } from "../../../../src/core/records/record.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import {
  type SqliteDriver,
  SqliteError,
  type SqliteStatement,
} from "../../../../src/env/sqlite.ts";
import { Reserve } from "../../../../src/storage/space/reserve.ts";
import { openSqliteDisk } from "../../../../src/storage/sqlite/open-sqlite-disk.ts";
import type { SqliteDisk } from "../../../../src/storage/sqlite/sqlite-disk.ts";
import { tombstoneOf } from "../../../support/arbitraries.ts";
import { AtomicKey, GET, putOf, START_MS, writeOf } from "../../../support/atomic-key.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { storeOver } from "../../../support/store-bench.ts";
import {
  abortOf,
  attemptOf,
  commitOf,
  finishOf,
  forgetOf,
  lockOf,
  operationOf,
} from "../../../support/transaction-steps.ts";

const hasher = await createTestHasher();
const driver = await systemDriver();
const MIB = 2 ** 20;
const EMPTY = new Uint8Array(0);
let directory: TemporaryDirectory;
let path: string;
let disk: SqliteDisk;
let reserve: Reserve;
/** Other programs have taken all that the reserve has left of the disk. */
let areOthersGreedy: boolean;

/** Its commits find the disk full while there are others, unless the reserve was given up. */
const crowdedDriver: SqliteDriver = {
  name: driver.name,
  open: (file) => {
    const database = driver.open(file);
    const prepare = (sql: string): SqliteStatement => {
      const statement = database.prepare(sql);
      if (sql !== "COMMIT") return statement;
      const run = (): void => {
        if (areOthersGreedy && reserve.isWhole) throw new SqliteError("full", "no room");
        statement.run();
      };
      return { run, get: () => statement.get(), all: () => statement.all() };
    };
    return {
      prepare,
      exec: (sql) => database.exec(sql),
      backupTo: (to) => database.backupTo(to),
      close: () => database.close(),
      abandon: () => database.abandon(),
    };
  },
};

beforeEach(() => {
  directory = temporaryDirectory();
  path = join(directory.path, "gyre.db");
  const files = createSystemFiles(driver);
  reserve = new Reserve(files, createSystemRandom(), join(directory.path, "reserve"), MIB);
  areOthersGreedy = false;
  disk = openSqliteDisk(crowdedDriver, path, { durability: "process", hasher, reserve });
});
afterEach(() => {
  disk.abandon();
  directory.remove();
});

function commit(act: () => void): void {
  disk.begin();
  act();
  disk.commit();
}

function put(sequence: number, bytes: number): void {
  const key = utf8Encode(`k${sequence}`);
  const row = {
    namespace: 1,
    key,
    position: 0,
    sequence,
    minted: null,
    head: EMPTY,
    headSum: EMPTY,
  };
  disk.put({ ...row, body: new Uint8Array(bytes) });
}

function remove(sequence: number): void {
  disk.delete(1, utf8Encode(`k${sequence}`));
}

test("pages that rows have left go back to the disk, step by step, and the rows that stay are whole", () => {
  for (let i = 1; i <= 100; i++) commit(() => put(i, 100_000));
  disk.maintain();
  const before = statSync(path).size;
  expect(before).toBeGreaterThan(10 * 1_000_000);
  for (let i = 1; i <= 100; i++) if (i !== 50) commit(() => remove(i));
  let steps = 0;
  while (disk.tidy(256)) steps++;
  disk.maintain();
  expect(steps).toBeGreaterThan(5);
  expect(statSync(path).size).toBeLessThan(before / 2);
  expect(disk.get(1, utf8Encode("k50"))?.body.length).toBe(100_000);
  expect(disk.verify()).toBe(true);
});

test("on a full disk deletes use the reserve, and puts only reuse free pages", async () => {
  while (!reserve.isWhole) disk.tidy(8);
  const { store, clock, key, write, values } = storeOver(hasher, disk);
  const value = "v".repeat(200_000);
  for (const name of ["a", "b", "c"]) write(name, value);
  clock.endTurn();
  areOthersGreedy = true;
  const refused = store.whenDurable(write("d", value));
  clock.endTurn();
  // The message names the disk.
  await expect(refused).rejects.toThrow(path);
  const remove = (name: string): void => {
    store.settle();
    const found = store.read(key(name));
    if (found.state !== "record") throw new Error(found.state);
    const { minted, record } = found;
    const [dot] = record.context;
    if (dot === undefined) throw new Error("no dot");
    const sequence = store.write(key(name), { ...record, siblings: [tombstoneOf(dot)] }, minted);
    expect(store.isDurable(sequence)).toBe(true);
  };
  remove("a");
  // Given up.
  expect(statSync(join(directory.path, "reserve"), { throwIfNoEntry: false })).toBeUndefined();
  // Reuses the pages of the deleted rows.
  const taken = write("d", value);
  clock.endTurn();
  expect(store.isDurable(taken)).toBe(true);
  // What the reserve had held is for deletes alone.
  expect(() => write("e", value)).toThrow(DiskFullError);
  remove("b");
  expect([values("c"), values("d")]).toEqual([[value], [value]]);
  areOthersGreedy = false;
  while (store.tidy(8));
  const { isTight } = disk;
  expect({ isTight, isWhole: reserve.isWhole }).toEqual({ isTight: false, isWhole: true });
  for (const name of ["e", "f", "g"]) write(name, value);
  clock.endTurn();
  expect(values("g")).toEqual([value]);
});

test("on a full disk an atomic key can be promised and deleted, but not created or put", () => {
  while (!reserve.isWhole) disk.tidy(8);
  const { store, clock, key } = storeOver(hasher, disk);
  const atomic = new AtomicKey();
  const rowAfter = (change: AtomicWrite["change"]): CausalRecord => {
    atomic.run(writeOf(change));
    return mergeRecords(atomic.row as CausalRecord, promiseRecord(atomic.nowMs));
  };
  const live = rowAfter(putOf("v"));
  areOthersGreedy = true;
  store.write(key("k"), live, null);
  clock.endTurn();
  expect(disk.isTight).toBe(true);
  const usesReserve = (row: CausalRecord): boolean => {
    store.settle();
    try {
      return store.isDurable(store.write(key("k"), row, null));
    } catch (error) {
      if (error instanceof DiskFullError) return false;
      throw error;
    }
  };
  const promise = promiseRecord(atomic.nowMs + 1);
  const rows = [promise, live, mergeRecords(live, promise), rowAfter({ op: "delete" })];
  expect(rows.map(usesReserve)).toEqual([false, false, true, true]);
});

test("on a full disk a transaction can be finished, forgotten and aborted, but take no lock", () => {
  while (!reserve.isWhole) disk.tidy(8);
  const { store, clock, key } = storeOver(hasher, disk);
  const attempt = attemptOf("a");
  const lock = lockOf(attempt, operationOf(putOf("v")));
  const commit = commitOf(attempt, operationOf(putOf("w")));
  const put = writeOf(putOf("v"));
  // The steps before the disk is full, and the one after.
  const cases: Record<string, [AtomicOperation[], AtomicOperation]> = {
    "lock of an absent key": [[], lock],
    "lock of a value": [[put], lock],
    "lock beside a decision": [[commit], lockOf(attemptOf("b"), operationOf(putOf("x")))],
    "put beside a decision": [[commit], put],
    commit: [[put], commit],
    "put beside a mark": [[abortOf(attempt)], put],
    finish: [[lock], finishOf(attempt, (START_MS + 1) * 1000)],
    drop: [[put, lock], finishOf(attempt)],
    forget: [[commit], forgetOf(attempt)],
    abort: [[put], abortOf(attempt)],
  };
  const rows = Object.entries(cases).map(([name, [before, step]]) => {
    const atomic = new AtomicKey();
    atomic.batch([...before, GET]);
    store.write(key(name), atomic.row as CausalRecord, null);
    atomic.run(step);
    return [name, atomic.row as CausalRecord] as const;
  });
  clock.endTurn();
  areOthersGreedy = true;
  store.write(key("last"), rows[0]?.[1] as CausalRecord, null);
  clock.endTurn();
  expect(disk.isTight).toBe(true);
  const admitted = rows.filter(([name, row]) => {
    store.settle();
    try {
      return store.isDurable(store.write(key(name), row, null));
    } catch (error) {
      if (error instanceof DiskFullError) return false;
      throw error;
    }
  });
  expect(admitted.map(([name]) => name)).toEqual(["finish", "drop", "forget", "abort"]);
});
