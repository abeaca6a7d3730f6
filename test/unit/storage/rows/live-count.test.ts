import { afterEach, beforeEach, expect, test } from "bun:test";
import { join } from "node:path";
import * as fc from "fast-check";
import { promiseRecord } from "../../../../src/core/atomic/columns.ts";
import { shareOf, withReversals } from "../../../../src/core/records/counter.ts";
import { bytesOfValue } from "../../../../src/core/records/large-value.ts";
import { mergeRecords } from "../../../../src/core/records/record.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { openSqliteDisk } from "../../../../src/storage/sqlite/open-sqlite-disk.ts";
import type { SqliteDisk } from "../../../../src/storage/sqlite/sqlite-disk.ts";
import { sumOf } from "../../../../src/storage/tables/sqlite-meta.ts";
import { dotOf, siblingOf, tombstoneOf } from "../../../support/arbitraries.ts";
import { AtomicKey, putOf, writeOf } from "../../../support/atomic-key.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { type StoreBench, storeOver, walkSome } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const driver = await systemDriver();
let directory: TemporaryDirectory;
let disk: SqliteDisk;
let bench: StoreBench;
/** The next commit finds the disk full. */
let isFull = false;

beforeEach(() => {
  directory = temporaryDirectory();
  open();
});
afterEach(() => {
  disk.abandon();
  directory.remove();
});

function path(): string {
  return join(directory.path, "gyre.db");
}

function open(): void {
  disk = openSqliteDisk(driver, path(), { durability: "process", hasher });
  const commit = disk.commit.bind(disk);
  disk.commit = () => {
    const wasFull = isFull;
    isFull = false;
    if (wasFull) throw new DiskFullError("full");
    commit();
  };
  // So small a cache reads back from the disk what a write replaces.
  bench = storeOver(hasher, disk, { cacheBytes: 4_000 });
}

let dots = 0;

function write(name: string, isDeleted: boolean): void {
  const dot = dotOf(1, 1, ++dots);
  const sibling = isDeleted ? tombstoneOf(dot) : siblingOf(dot);
  const value = bytesOfValue(sibling);
  const whole = { ...sibling, valueHash: hasher.hash64(value) };
  bench.store.write(bench.key(name), { context: [dot], siblings: [whole] }, null);
}

function countAll(): number {
  while (walkSome(bench.store));
  return bench.store.usage().keys;
}

/** Writes as a release does that predates the count. */
function writeAsReleased(): void {
  const database = driver.open(path());
  database.exec("UPDATE counter SET commits = commits + 1, sum = NULL WHERE id = 0");
  database.close();
}

const NAMES = ["a", "b", "c", "d", "e"];
const ACTS = ["put", "delete", "forget", "end", "full", "close", "crash", "released", "step"];

test("the key count equals the live rows after any writes, rollbacks, removals and stops", async () => {
  const act = fc.tuple(fc.constantFrom(...ACTS), fc.constantFrom(...NAMES));
  await fc.assert(
    fc.property(fc.array(act, { maxLength: 40 }), (acts) => {
      for (const [what, name] of acts) {
        if (what === "put" || what === "delete") write(name, what === "delete");
        if (what === "forget") {
          const { state, sequence } = bench.store.read(bench.key(name));
          if (state === "record") bench.store.remove([{ key: bench.key(name), sequence }]);
        }
        if (what === "full") isFull = true;
        if (what === "end" || what === "full") bench.clock.endTurn();
        if (what === "step") walkSome(bench.store, 2);
        if (what === "close") bench.store.close();
        if (what === "crash" || what === "released") disk.abandon();
        if (what === "released") writeAsReleased();
        if (["close", "crash", "released"].includes(what)) open();
        isFull = false;
      }
      bench.clock.endTurn();
      const alive = NAMES.filter((name) => {
        const found = bench.store.read(bench.key(name));
        return found.state === "record" && !found.record.siblings[0]?.deleted;
      });
      expect(countAll()).toBe(alive.length);
    }),
    { numRuns: 60 },
  );
});

test("the number is exact after a crash without another count, and a released program's data are counted", () => {
  for (const name of NAMES) write(name, name !== "a");
  bench.clock.endTurn();
  expect(countAll()).toBe(1);
  write("b", false);
  bench.clock.endTurn();
  disk.abandon();
  open();
  expect(bench.store.usage()).toMatchObject({ keys: 2, rows: 5 });
  disk.abandon();
  writeAsReleased();
  open();
  expect(bench.store.usage()).toMatchObject({ keys: 5, rows: 5 });
  expect(countAll()).toBe(2);
});

test("an atomic key counts by its value, whatever its ledger and promise", () => {
  const key = new AtomicKey();
  const promise = promiseRecord(key.nowMs + 1);
  const countWith = (row: CausalRecord | null) => {
    bench.store.write(bench.key("a"), mergeRecords(row ?? promise, promise), null);
    bench.clock.endTurn();
    return countAll();
  };
  expect(countWith(null)).toBe(0);
  key.run(writeOf(putOf("v")));
  expect(countWith(key.row)).toBe(1);
  key.run(writeOf({ op: "delete" }));
  expect(countWith(key.row)).toBe(0);
});

test("a deleted counter is no key, until an add follows or turns out to have been concurrent", () => {
  const share = (actor: number, counter: number) => {
    const dot = dotOf(actor, 1, counter);
    const sum = { total: BigInt(counter), expiresAtMs: 2e12 };
    return { context: [dot], siblings: [shareOf(hasher, dot, 1, sum)] };
  };
  const countWith = (row: CausalRecord) => {
    bench.store.write(bench.key("a"), row, null);
    bench.clock.endTurn();
    return countAll();
  };
  const deleted = withReversals(mergeRecords(share(1, 1), share(2, 1)), 0);
  const rows = [deleted, mergeRecords(deleted, share(1, 2)), mergeRecords(deleted, share(3, 1))];
  expect(rows.map(countWith)).toEqual([0, 1, 1]);
});

test("a count of 0.8.0, in which deleted counters are keys, is not continued", () => {
  write("a", true);
  bench.store.close();
  const database = driver.open(path());
  const row = database.prepare("SELECT rows, bytes, commits FROM counter").get() ?? {};
  const fields = new DataView(new ArrayBuffer(32));
  for (const [index, name] of ["rows", "bytes", "commits"].entries())
    fields.setFloat64(8 + 8 * index, Number(row[name]));
  const noneDead = [...new Uint8Array(8), ...sumOf(hasher, new Uint8Array(fields.buffer))];
  database.prepare("UPDATE counter SET dead = ?").run(Uint8Array.from(noneDead));
  database.close();
  open();
  expect(countAll()).toBe(0);
});
