/** Deleted and replaced values leave the database, its log and later backups, and all other rows stay whole. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { unusedInTreePage } from "../../../../runtimes/sqlite/unused-space.ts";
import { openSyncedFile } from "../../../../runtimes/system/synced-file.ts";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import type { SqliteDatabase } from "../../../../src/env/sqlite.ts";
import { ERASURE_PAUSE_MS } from "../../../../src/storage/space/erasure.ts";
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

  function change(count: number): void {
    disk.begin();
    for (let i = 0; i < count; i++) {
      const key = below(KEYS);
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

  test.each(["INCREMENTAL", "NONE"])(
    "erases what an earlier release and a crash have left, with auto_vacuum=%s",
    (mode) => {
      const database = driver.open(path);
      database.exec(
        `PRAGMA auto_vacuum=${mode}; PRAGMA journal_mode=WAL; CREATE TABLE x (y); DROP TABLE x`,
      );
      database.close();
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
    nowMs = ERASURE_PAUSE_MS - 1;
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
