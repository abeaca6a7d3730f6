/** Deleted and replaced values leave the database, its log and later backups, and all other rows stay whole. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { unusedInTreePage } from "../../../../runtimes/sqlite/unused-space.ts";
import { openSyncedFile } from "../../../../runtimes/system/synced-file.ts";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import type { BackgroundCheckpoint, BackgroundSync } from "../../../../src/env/disk.ts";
import type { SqliteDatabase } from "../../../../src/env/sqlite.ts";
import { ERASURE_PAUSE_MS, FIRST_ERASURE_MS } from "../../../../src/storage/space/erasure.ts";
import { openSqliteDisk } from "../../../../src/storage/sqlite/open-sqlite-disk.ts";
import type { SqliteDisk } from "../../../../src/storage/sqlite/sqlite-disk.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { recordingLogger } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const KEYS = 2_000;
const SIZES = [40, 100, 100, 300, 300, 500, 900, 4_000, 4_300, 8_250, 8_550, 20_000];

describe.each(await sqliteDrivers({ ownsProcess: true }))("$name", (driver) => {
  let directory: TemporaryDirectory;
  let path: string;
  let disk: SqliteDisk;
  let connection: SqliteDatabase;
  let nowMs: number;
  let sequence: number;
  let seed: number;
  /** The number and size of each key's value. */
  let live: Map<number, readonly [number, number]>;

  beforeEach(() => {
    directory = temporaryDirectory();
    path = join(directory.path, "gyre.db");
    nowMs = 0;
    sequence = 0;
    seed = 1;
    live = new Map();
  });
  afterEach(() => {
    disk.abandon();
    directory.remove();
  });

  function open(): void {
    const opener: typeof driver = {
      name: driver.name,
      open: (...request) => {
        connection = driver.open(...request);
        return connection;
      },
    };
    disk = openSqliteDisk(opener, path, {
      hasher,
      durability: "power",
      openLog: () => openSyncedFile(`${path}-wal`),
      renewal: {
        files: createSystemFiles(driver),
        logger: recordingLogger(),
        clock: { monotonicMs: () => nowMs },
        // No space for a copy, which would hide what the pass leaves.
        freeSpace: () => ({ bytes: 0, freeBytes: 0 }),
      },
    });
  }

  function below(limit: number): number {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % limit;
  }

  const keyOf = (key: number): Uint8Array => utf8Encode(`key-${key}`);
  const bodyOf = (number: number, bytes: number): Uint8Array =>
    new Uint8Array(Buffer.alloc(bytes, `<value ${number}>`));

  function change(count: number, begin = (): void => disk.begin(), keys = KEYS): void {
    begin();
    for (let i = 0; i < count; i++) {
      const key = below(keys);
      if (below(4) === 0) {
        disk.delete(1, keyOf(key));
        live.delete(key);
        continue;
      }
      const bytes = SIZES[below(SIZES.length)] as number;
      live.set(key, [++sequence, bytes]);
      const row = { namespace: 1, key: keyOf(key), position: key, sequence, minted: null };
      disk.put({
        ...row,
        headSum: new Uint8Array(8),
        head: new Uint8Array(20),
        body: bodyOf(sequence, bytes),
      });
    }
    disk.commit();
  }

  /** The numbers of the values that are in the files, and in no row. */
  function oldValuesIn(files = [path, `${path}-wal`]): number[] {
    const found = new Set<number>();
    for (const file of files) {
      for (const [, number] of readFileSync(file, "latin1").matchAll(/<value (\d+)>/g))
        found.add(Number(number));
    }
    for (const [number] of live.values()) expect(found.delete(number)).toBe(true);
    return [...found];
  }

  function runPass(betweenSteps: () => void = () => undefined): void {
    nowMs += ERASURE_PAUSE_MS;
    while (disk.tidy(64)) betweenSteps();
  }

  function expectRowsWhole(): void {
    disk.abandon();
    open();
    expect(connection.prepare("PRAGMA integrity_check").all()).toEqual([{ integrity_check: "ok" }]);
    for (const [key, value] of live) {
      expect(
        Buffer.from(bodyOf(...value)).equals(disk.get(1, keyOf(key))?.body as Uint8Array),
      ).toBe(true);
    }
  }

  test("each pass erases what was deleted or replaced, also from a later backup", async () => {
    open();
    for (let round = 0; round < 3; round++) {
      change(2_000);
      change(1_000);
      expect(oldValuesIn()).not.toEqual([]);
      runPass();
      expect(oldValuesIn()).toEqual([]);
    }
    // The cache must not bring erased bytes back.
    disk.begin();
    connection.exec(
      "UPDATE record SET head = CAST(replace(hex(zeroblob(length(head))), '00', 'x') AS BLOB)",
    );
    disk.commit();
    const backup = join(directory.path, "backup.db");
    await disk.backupTo(backup);
    expect(oldValuesIn([backup])).toEqual([]);
    expectRowsWhole();
  });

  test("writes between the steps of a pass neither undo it nor suffer from it", () => {
    open();
    change(4_000);
    const old = new Set(oldValuesIn());
    runPass(() => change(200));
    expect(oldValuesIn().filter((number) => old.has(number))).toEqual([]);
    runPass();
    expect(oldValuesIn()).toEqual([]);
    expectRowsWhole();
  });

  test.each([1, 2])(
    "passes among checkpoints, backups and crashes keep every row, seed %d",
    async (first) => {
      seed = first;
      const backup = join(directory.path, "backup.db");
      const background = (): BackgroundSync => disk.background as BackgroundSync;
      const write = (): void => change(60, () => background().begin(), 400);
      const erase = (): void => {
        nowMs += ERASURE_PAUSE_MS;
        disk.tidy(4);
      };
      const check = (database: SqliteDatabase, from: SqliteDisk, rows: typeof live): void => {
        expect(database.prepare("PRAGMA integrity_check").all()).toEqual([
          { integrity_check: "ok" },
        ]);
        const wrong = [...rows].filter(
          ([key, value]) =>
            !Buffer.from(bodyOf(...value)).equals(from.get(1, keyOf(key))?.body as Uint8Array),
        );
        expect([database.prepare("SELECT count(*) AS rows FROM record").get(), wrong]).toEqual([
          { rows: rows.size },
          [],
        ]);
      };
      const acts = [
        write,
        // A pass interrupts the thread's copy, or follows the erasure of the log's header.
        async (): Promise<void> => {
          write();
          const checkpoint = background().checkpoint as BackgroundCheckpoint;
          while (connection.checkpointer?.isReady !== true) await sleep(5);
          background().syncNow();
          disk.maintain();
          write();
          checkpoint.begin();
          expect(checkpoint.isUnderWay).toBe(true);
          const copied = new Promise((resolve) => checkpoint.step(resolve));
          if (below(2) === 0) erase();
          // The thread alone keeps no process alive.
          const timer = setInterval(() => undefined, 100);
          expect(await copied.finally(() => clearInterval(timer))).toBeNull();
        },
        async (): Promise<void> => {
          const rows = new Map(live);
          await connection.backupTo(backup, async () => {
            write();
            erase();
          });
          const copy = driver.open(backup);
          const restored = openSqliteDisk({ name: driver.name, open: () => copy }, backup, {
            hasher,
            durability: "process",
          });
          check(copy, restored, rows);
          restored.close();
          rmSync(backup);
        },
        // The power fails during a step, and any sector that it wrote may be lost.
        (): void => {
          disk.maintain();
          const before = readFileSync(path);
          connection.eraseUnused?.(512);
          disk.abandon();
          const after = readFileSync(path);
          for (let at = 0; at < after.length; at += 512)
            if (below(2) === 0) before.copy(after, at, at, at + 512);
          writeFileSync(path, after);
          open();
        },
      ];
      open();
      change(800, undefined, 400);
      for (let round = 0; round < 16; round++) {
        write();
        await acts[round < acts.length ? round : below(acts.length)]?.();
        erase();
        check(connection, disk, live);
      }
      runPass();
      runPass();
      expect(oldValuesIn()).toEqual([]);
      expectRowsWhole();
    },
  );

  test("a pass erases delivered hints", () => {
    open();
    disk.begin();
    for (let key = 1; key <= 600; key++) {
      const value = [key, SIZES[below(SIZES.length)] as number] as const;
      live.set(key, value);
      const row = {
        namespace: 1,
        key: keyOf(key),
        position: below(KEYS),
        sequence: key,
        minted: null,
      };
      const sums = {
        headSum: new Uint8Array(8),
        head: new Uint8Array(20),
        note: new Uint8Array(0),
      };
      disk.putSideRow({ ...row, ...sums, sideTable: "owner", body: bodyOf(...value) });
    }
    disk.commit();
    disk.begin();
    for (let key = 1; key <= 600; key += 2) {
      disk.deleteSideRow("owner", 1, keyOf(key));
      live.delete(key);
    }
    disk.commit();
    expect(oldValuesIn()).not.toEqual([]);
    runPass();
    expect(oldValuesIn()).toEqual([]);
  });

  test("a freed page does not lead to the overflow pages of other rows", () => {
    connection = driver.open(path);
    disk = { abandon: () => connection.close() } as SqliteDisk;
    connection.exec(
      "PRAGMA auto_vacuum=NONE; PRAGMA journal_mode=WAL; PRAGMA secure_delete=OFF; CREATE TABLE x (y)",
    );
    const insert = connection.prepare("INSERT INTO x VALUES (?)");
    const fill = (rows: number, bytes: number): void => {
      connection.exec("BEGIN");
      for (let i = 0; i < rows; i++) insert.run(bodyOf(1, bytes));
      connection.exec("COMMIT");
    };
    fill(400, 4_100);
    connection.exec("DELETE FROM x");
    fill(200, 4_500);
    connection.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    while (connection.eraseUnused?.(512));
    const whole = connection.prepare("SELECT count(*) AS rows FROM x WHERE y = ?");
    expect(whole.get(bodyOf(1, 4_500))).toEqual({ rows: 200 });
  });

  test.each([
    ["INCREMENTAL", 0],
    ["NONE", 0],
    ["INCREMENTAL", 4],
    ["INCREMENTAL", 12],
  ])(
    "erases what an earlier release and a crash have left, with auto_vacuum=%s and %d reserved bytes",
    (mode, reservedBytes) => {
      const database = driver.open(path);
      database.exec(
        `PRAGMA auto_vacuum=${mode}; PRAGMA journal_mode=WAL; CREATE TABLE x (y); DROP TABLE x`,
      );
      database.close();
      const file = readFileSync(path);
      file[20] = reservedBytes;
      // The start of the first page's cells, of which it has none.
      file.writeUInt16BE(4096 - reservedBytes, 105);
      writeFileSync(path, file);
      open();
      connection.exec("PRAGMA secure_delete=OFF");
      change(3_000);
      change(3_000);
      disk.begin();
      for (let key = 0; key < KEYS; key += 3) {
        disk.delete(1, keyOf(key));
        live.delete(key);
      }
      disk.commit();
      disk.abandon();
      open();
      runPass();
      expect(oldValuesIn()).toEqual([]);
      expectRowsWhole();
    },
  );

  test("a pass waits for its time, is late if it gets none, and writes nothing on an idle node", () => {
    open();
    change(500);
    change(500);
    nowMs = FIRST_ERASURE_MS - 1;
    disk.tidy(64);
    expect([oldValuesIn().length > 0, disk.isErasureLate()]).toEqual([true, false]);
    nowMs += ERASURE_PAUSE_MS;
    expect(disk.isErasureLate()).toBe(true);
    runPass();
    expect(disk.isErasureLate()).toBe(false);
    const { mtimeMs } = statSync(path);
    runPass();
    expect(statSync(path).mtimeMs).toBe(mtimeMs);
  });
});

test("a page that contradicts itself has no unused space", () => {
  const unusedAfter = (at: number, value: number): unknown => {
    const page = Buffer.alloc(4096);
    // A leaf with cells at 4000 and 4050, and a free block from 4020 to 4050.
    page[0] = 10;
    const fields = { 1: 4020, 3: 2, 5: 4000, 8: 4000, 10: 4050, 4022: 30, [at]: value };
    for (const [offset, field] of Object.entries(fields)) page.writeUInt16BE(field, Number(offset));
    return unusedInTreePage(page);
  };
  expect(unusedAfter(3, 2)).toEqual([
    [12, 4000],
    [4024, 4050],
  ]);
  const damage = [
    [5, 4010],
    [4022, 40],
    [4022, 2],
    [4020, 4020],
    [1, 4094],
    [3, 3000],
  ] as const;
  for (const [at, value] of damage) expect(unusedAfter(at, value)).toEqual([]);
});
