/** A store over real SQLite, whose fsyncs and checkpoint steps end when the test says so. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { openSyncedFile } from "../../../../runtimes/system/synced-file.ts";
import type { SyncedFile } from "../../../../src/env/files.ts";
import {
  type Checkpointer,
  type SqliteDatabase,
  type SqliteDriver,
  SqliteError,
} from "../../../../src/env/sqlite.ts";
import { openSqliteDisk } from "../../../../src/storage/sqlite/open-sqlite-disk.ts";
import type { SqliteDisk } from "../../../../src/storage/sqlite/sqlite-disk.ts";
import type { SqliteDiskOptions } from "../../../../src/storage/sqlite/sqlite-disk-options.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  copyDatabase,
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { FailStop, type StoreBench, storeOver, TurnClock } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const driver = await systemDriver();
const FAILURE = new SqliteError("io", "disk I/O error");
const VALUE = "v".repeat(3000);

let directory: TemporaryDirectory;
const disks: SqliteDisk[] = [];
beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => {
  for (const disk of disks.splice(0)) disk.abandon();
  directory.remove();
});

interface Running {
  readonly kind: "fsync" | "copy";
  end(error: SqliteError | null): void;
}

class Bench {
  readonly path = join(directory.path, "gyre.db");
  readonly clock = new TurnClock();
  readonly running: Running[] = [];
  /** What has blocked the event loop. */
  readonly blocked: string[] = [];
  readonly disk: SqliteDisk;
  readonly node: StoreBench;
  connection!: SqliteDatabase;
  /** Replaces the thread's work. */
  copy = (): SqliteError | null => {
    const second = driver.open(this.path);
    second.exec("PRAGMA wal_checkpoint(PASSIVE)");
    second.close();
    return null;
  };
  beforeErase = (): void => undefined;
  #keys = 0;

  constructor(options: Partial<SqliteDiskOptions> = {}, thread: Partial<Checkpointer> = {}) {
    const open: SqliteDriver["open"] = (path) => {
      this.connection = driver.open(path);
      return Object.assign(this.connection, { checkpointer: { ...this.#thread(), ...thread } });
    };
    this.disk = openSqliteDisk({ name: driver.name, open }, this.path, {
      durability: "power",
      hasher,
      checkpointPages: 20,
      openLog: () => this.#log(),
      ...options,
    });
    disks.push(this.disk);
    this.node = storeOver(hasher, this.disk, { clock: this.clock });
    this.settle();
    this.blocked.length = 0;
  }

  #thread(): Checkpointer {
    let result: SqliteError | null | undefined;
    const finish = (): SqliteError | null => {
      if (result === undefined) result = this.copy();
      return result;
    };
    return {
      obstacle: null,
      isReady: true,
      start: () => undefined,
      run: (done) => {
        result = undefined;
        this.running.push({ kind: "copy", end: (error) => done(error ?? finish()) });
      },
      wait: () => {
        this.blocked.push("copy");
        return finish();
      },
    };
  }

  #log(): SyncedFile {
    const file = openSyncedFile(`${this.path}-wal`);
    return {
      ...file,
      sync: (end) => void this.running.push({ kind: "fsync", end }),
      syncNow: () => void this.blocked.push("fsync"),
      writeStart: (bytes) => {
        this.beforeErase();
        file.writeStart?.(bytes);
      },
    };
  }

  turns(): void {
    while (this.clock.endTurn() > 0);
  }

  /** Ends the one fsync or copy that is running. */
  end(kind: Running["kind"], error: SqliteError | null = null): void {
    expect(this.running.map((one) => one.kind)).toEqual([kind]);
    this.running.shift()?.end(error);
  }

  next(kind: Running["kind"]): void {
    this.end(kind);
    this.turns();
  }

  settle(): void {
    for (this.turns(); this.running.length > 0; this.turns()) this.running.shift()?.end(null);
  }

  write(key = `key-${this.#keys++}`): number {
    const sequence = this.node.write(key, VALUE);
    this.turns();
    return sequence;
  }

  /** Writes, always with a transaction open, until the thread is at work. The key `held` is then not committed. */
  untilCopying(): number {
    for (let i = 0; this.running[0]?.kind !== "copy"; i++) {
      if (i > 100) throw new Error("no checkpoint begins");
      this.running.shift()?.end(null);
      this.write();
    }
    return this.write("held");
  }

  untilErased(): number {
    const held = this.untilCopying();
    this.next("copy");
    return held;
  }

  /** Bypasses the store's cache. */
  has(name: string): boolean {
    const { namespace, bytes } = this.node.key(name);
    return this.disk.get(namespace, bytes) !== undefined;
  }

  get log(): Buffer {
    return readFileSync(`${this.path}-wal`);
  }

  get isErased(): boolean {
    return this.log.subarray(0, 32).every((byte) => byte === 0);
  }

  pragma(name: string): unknown {
    return this.connection.prepare(`PRAGMA ${name}`).get()?.[name];
  }

  /** The newest sequence that a start after kill -9 would find. */
  get recovered(): number {
    const copy = join(directory.path, `killed-${disks.length}.db`);
    copyDatabase(this.path, copy);
    const disk = openSqliteDisk(driver, copy, { durability: "process", hasher });
    disks.push(disk);
    return disk.lastSequence();
  }
}

test("reads and writes go on during a checkpoint, and the commit waits for its last step", () => {
  const bench = new Bench();
  const { store } = bench.node;
  const held = bench.untilCopying();
  for (const step of ["copy", "fsync"] as const) {
    expect([bench.has("key-0"), bench.has("held")]).toEqual([true, true]);
    expect([store.isOpen(held), store.commitNow(), store.mayCommit]).toEqual([true, false, false]);
    expect([bench.isErased, bench.recovered]).toEqual([step === "fsync", store.lastDurable()]);
    bench.write(`during ${step}`);
    bench.next(step);
  }
  expect([store.isOpen(held), store.isDurable(held), bench.isErased]).toEqual([
    false,
    false,
    false,
  ]);
  bench.next("fsync");
  expect([store.lastDurable(), bench.recovered]).toEqual([held + 2, held + 2]);
  expect([bench.has("held"), bench.has("during copy")]).toEqual([true, true]);
  expect([bench.disk.backgroundCheckpoints, bench.blocked]).toEqual([1, []]);
});

test("the log is reused although a transaction is always open", () => {
  const bench = new Bench();
  const sizes = Array.from({ length: 5 }, () => {
    bench.untilErased();
    return statSync(`${bench.path}-wal`).size;
  });
  expect(Math.max(...sizes)).toBeLessThan(2 * (sizes[0] as number));
  expect(bench.disk.backgroundCheckpoints).toBe(4);
});

test("SQLite's fsyncs are off only for the transaction that follows the erased header", () => {
  const bench = new Bench();
  bench.untilCopying();
  expect(bench.pragma("synchronous")).toBe(1);
  bench.next("copy");
  expect([bench.pragma("synchronous"), bench.pragma("cache_spill")]).toEqual([0, 0]);
  bench.next("fsync");
  expect(bench.pragma("synchronous")).toBe(1);
  expect(bench.pragma("cache_spill")).toBeGreaterThan(0);
});

test("a transaction that outgrows the cache writes nothing before the erased header is synced", () => {
  const bench = new Bench();
  bench.connection.exec("PRAGMA cache_size=10");
  bench.untilErased();
  const before = bench.log;
  for (let i = 0; i < 100; i++) bench.write();
  expect(bench.log.equals(before)).toBe(true);
});

describe("after a checkpoint on an idle node", () => {
  function idle(): Bench {
    const bench = new Bench();
    while (bench.disk.backgroundCheckpoints === 0) {
      bench.write();
      bench.settle();
    }
    expect([bench.isErased, bench.pragma("synchronous")]).toEqual([true, 1]);
    return bench;
  }

  test("the next commit makes no fsync", () => {
    const bench = idle();
    bench.node.write("next", VALUE);
    expect(bench.pragma("synchronous")).toBe(0);
  });

  test("it does if something else has written a header meanwhile", () => {
    const bench = idle();
    bench.connection.exec("UPDATE counter SET clean = 1");
    bench.disk.maintain();
    bench.node.write("next", VALUE);
    expect(bench.pragma("synchronous")).toBe(1);
  });
});

test("the header is erased only once the log is copied, whatever the thread says", () => {
  const bench = new Bench();
  bench.copy = () => null;
  bench.untilErased();
  expect([bench.isErased, bench.recovered]).toEqual([true, bench.node.store.lastDurable()]);
});

test("the header stays if a reader keeps part of the log from being copied", () => {
  const bench = new Bench();
  const reader = driver.open(bench.path);
  reader.exec("BEGIN; SELECT count(*) FROM meta");
  const held = bench.untilErased();
  expect([bench.isErased, bench.recovered]).toEqual([false, held]);
  reader.close();
});

test("a commit that SQLite appends behind the erased header stops the node, unacknowledged", () => {
  const bench = new Bench();
  const reader = driver.open(bench.path);
  const held = bench.untilCopying();
  reader.exec("BEGIN; SELECT count(*) FROM meta");
  bench.next("copy");
  expect(() => bench.next("fsync")).toThrow(FailStop);
  expect([bench.node.store.isDurable(held), bench.running]).toEqual([false, []]);
  reader.close();
});

test("a thread that dies between two checkpoints stops the node before its next commit", () => {
  const bench = new Bench();
  const before = bench.log;
  bench.node.write("open", VALUE);
  Object.assign(bench.connection.checkpointer as Checkpointer, { death: FAILURE });
  expect(() => bench.node.store.syncNow()).toThrow(FailStop);
  expect(bench.log.equals(before)).toBe(true);
});

describe("the node goes on, with SQLite's own fsyncs", () => {
  test("if the thread finds the disk full", () => {
    const bench = new Bench();
    bench.copy = () => new SqliteError("full", "database or disk is full");
    const held = bench.untilCopying();
    bench.settle();
    expect([bench.node.store.isDurable(held), bench.recovered]).toEqual([true, held]);
  });

  test("if the header cannot be erased", () => {
    const bench = new Bench();
    bench.beforeErase = () => {
      throw new Error("ENOSPC");
    };
    const held = bench.untilCopying();
    bench.end("copy");
    expect(bench.pragma("synchronous")).toBe(1);
    bench.settle();
    expect([bench.node.store.isDurable(held), bench.recovered]).toEqual([true, held]);
  });
});

describe("a forced commit", () => {
  test("waits for the thread, and the header is then not erased", () => {
    const bench = new Bench();
    const held = bench.untilCopying();
    bench.node.store.syncNow();
    expect(bench.blocked).toEqual(["copy", "fsync"]);
    bench.end("copy");
    expect([bench.isErased, bench.recovered]).toEqual([false, held]);
  });

  test("syncs the erased header first", () => {
    const bench = new Bench();
    const held = bench.untilErased();
    bench.node.store.syncNow();
    expect([bench.blocked, bench.recovered]).toEqual([["fsync", "fsync"], held]);
  });

  test("does not hide a failure of the fsync that it has overtaken", () => {
    const bench = new Bench();
    bench.untilErased();
    bench.node.store.syncNow();
    bench.end("fsync", FAILURE);
    expect(() => bench.turns()).toThrow(FailStop);
  });

  test("in every checkpoint makes the fourth one block, so that the log stays short", () => {
    const bench = new Bench();
    for (let i = 0; i < 3; i++) {
      bench.untilCopying();
      bench.node.store.syncNow();
      bench.end("copy");
    }
    expect([bench.disk.maintenanceDue, bench.disk.background?.checkpoint?.isPossible]).toEqual([
      true,
      false,
    ]);
    bench.settle();
    expect([bench.disk.maintenanceDue, bench.disk.background?.checkpoint?.isPossible]).toEqual([
      false,
      true,
    ]);
  });
});

describe.each([
  ["copy", (bench: Bench): number => bench.untilCopying()],
  ["fsync", (bench: Bench): number => bench.untilErased()],
] as const)("during the %s of a checkpoint", (step, reach) => {
  test("a failure stops the node, and neither a commit nor a close writes", () => {
    const bench = new Bench();
    reach(bench);
    const before = bench.log;
    bench.end(step, FAILURE);
    expect(() => bench.node.store.syncNow()).toThrow(FailStop);
    expect(() => bench.turns()).toThrow(FailStop);
    expect(() => bench.disk.close()).toThrow(SqliteError);
    expect(bench.log.equals(before)).toBe(true);
  });

  test("a close keeps the open transaction, and is clean", () => {
    const bench = new Bench();
    const held = reach(bench);
    bench.node.store.close();
    bench.next(step);
    const disk = openSqliteDisk(driver, bench.path, { durability: "process", hasher });
    disks.push(disk);
    expect([disk.lastSequence(), disk.uncleanStop]).toEqual([held, false]);
  });

  test("meta changes, removals and maintenance wait without blocking", async () => {
    const bench = new Bench();
    const { store } = bench.node;
    reach(bench);
    store.meta.set("promise", Uint8Array.of(1));
    const removal = store.whenMayCommit(() => bench.disk.background?.checkpoint?.isUnderWay);
    expect([store.tidy(10), bench.disk.background?.checkpoint?.isUnderWay]).toEqual([true, true]);
    bench.settle();
    expect([await removal, bench.blocked]).toEqual([false, []]);
    expect(bench.disk.getMeta("promise")).toEqual(Uint8Array.of(1));
  });
});

test("a copy that fails while an idle store closes is a fail-stop", () => {
  const bench = new Bench();
  while (bench.running.length === 0) {
    bench.write();
    bench.next("fsync");
  }
  bench.copy = () => FAILURE;
  expect(() => bench.node.store.close()).toThrow(FailStop);
});

test("a copy that ends after the disk was abandoned leads to nothing", () => {
  const bench = new Bench();
  bench.untilCopying();
  bench.copy = () => null;
  bench.disk.abandon();
  expect(bench.disk.background?.checkpoint?.isUnderWay).toBe(false);
  bench.end("copy");
  expect(bench.isErased).toBe(false);
});

test("a transaction that was rolled back during the copy is not replayed", () => {
  const bench = new Bench();
  bench.untilCopying();
  bench.disk.rollback();
  bench.disk.background?.begin();
  bench.disk.setMeta("later", Uint8Array.of(1));
  bench.end("copy");
  expect([bench.has("held"), bench.disk.getMeta("later")]).toEqual([false, Uint8Array.of(1)]);
});

test("a replay that differs stops the node before the commit", () => {
  const bench = new Bench();
  bench.untilCopying();
  bench.connection.exec("DELETE FROM record");
  expect(() => bench.next("copy")).toThrow(FailStop);
  expect(bench.recovered).toBe(bench.node.store.lastDurable());
});

test("checkpoints stay in the background during a backup", async () => {
  const bench = new Bench();
  const copied = bench.disk.backupTo(join(directory.path, "backup.db"));
  expect(bench.disk.background?.checkpoint?.isPossible).toBe(true);
  await copied;
});

test.each<[string, Partial<SqliteDiskOptions>, Partial<Checkpointer>]>([
  ["durability is set to process", { durability: "process" }, {}],
  ["only SQLite can sync the log on this runtime", { openLog: () => undefined }, {}],
  ["the node is embedded", {}, { obstacle: "the node is embedded" }],
])("checkpoints block, and the disk says so, if %s", (obstacle, options, thread) => {
  const bench = new Bench(options, thread);
  for (let i = 0; i < 30; i++) {
    bench.write();
    bench.settle();
  }
  const { checkpointObstacle, backgroundCheckpoints, maintenanceDue } = bench.disk;
  expect([checkpointObstacle, backgroundCheckpoints, maintenanceDue]).toEqual([obstacle, 0, false]);
});
