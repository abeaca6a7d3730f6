/** Files of the first releases become smaller while they are written, and are whole whenever the process ends. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { openSyncedFile } from "../../../../runtimes/system/synced-file.ts";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { bytesToHex, equalBytes, utf8Encode } from "../../../../src/core/base/bytes.ts";
import { encodeHead } from "../../../../src/core/records/record-codec.ts";
import type { BackgroundSync } from "../../../../src/env/disk.ts";
import type { Files, SyncedFile } from "../../../../src/env/files.ts";
import { CLUSTER_VERSION_META } from "../../../../src/env/meta-store.ts";
import { type SqliteDatabase, SqliteError } from "../../../../src/env/sqlite.ts";
import { beginCopy, DatabaseCopy } from "../../../../src/storage/space/database-copy.ts";
import { openSqliteDisk } from "../../../../src/storage/sqlite/open-sqlite-disk.ts";
import type { SqliteDisk } from "../../../../src/storage/sqlite/sqlite-disk.ts";
import type { SqliteDiskOptions } from "../../../../src/storage/sqlite/sqlite-disk-options.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { recordingLogger } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const driver = await systemDriver();
const DONE = Promise.resolve();
const EMPTY = new Uint8Array(0);
const PAGE_BYTES = 4096;
let directory: TemporaryDirectory;
let path: string;
let disk: SqliteDisk;
let freeBytes: number;
let nowMs: number;
/** Of the copy, without holding up the process. */
let synced: () => Promise<void>;
/** Called before the steps that give the copy its name, and after the last. */
let mayFail: (step: "sync" | "rename" | "sync of the name") => void;
let logger: ReturnType<typeof recordingLogger>;
/** The process dies after this many more crash points. */
let livesFor: number;
let connection: SqliteDatabase;
let sequence: number;
let isSuspected: boolean;
/** What the disk must hold: the bytes of each row's body. */
let model: Map<string, number>;

beforeEach(() => {
  directory = temporaryDirectory();
  path = join(directory.path, "gyre.db");
  freeBytes = 2 ** 40;
  synced = () => DONE;
  mayFail = () => undefined;
  livesFor = Number.POSITIVE_INFINITY;
  sequence = 0;
  nowMs = 0;
  isSuspected = false;
  model = new Map();
  const database = driver.open(path);
  database.exec(
    "PRAGMA auto_vacuum=NONE; PRAGMA journal_mode=WAL; CREATE TABLE x (y); DROP TABLE x",
  );
  database.close();
  open();
  for (let i = 0; i < 60; i++) put(`k${i}`, 100_000);
  for (let i = 0; i < 50; i++) remove(`k${i}`);
});
afterEach(() => {
  disk.abandon();
  directory.remove();
});

function open(more: Partial<SqliteDiskOptions> = {}): void {
  logger = recordingLogger();
  const system = createSystemFiles(driver);
  const files: Files = {
    ...system,
    syncAsync: () => synced(),
    sync: (name) => {
      mayDie();
      mayFail("sync");
      system.sync(name);
    },
    rename: (from, to) => {
      mayDie();
      mayFail("rename");
      system.rename(from, to);
      mayDie();
      mayFail("sync of the name");
    },
    remove: (name) => {
      if (livesFor < 0) throw new Error("dead");
      system.remove(name);
    },
  };
  const clock = { monotonicMs: () => nowMs };
  const renewal = { files, logger, clock, freeSpace: () => ({ bytes: 0, freeBytes }) };
  const onSuspect = (): void => {
    isSuspected = true;
  };
  const connect = (file: string): SqliteDatabase => {
    connection = driver.open(file);
    return connection;
  };
  disk = openSqliteDisk({ ...driver, open: connect }, path, {
    durability: "process",
    hasher,
    renewal,
    onSuspect,
    ...more,
  });
}

function mayDie(): void {
  if (--livesFor < 0) throw new Error("dead");
}

function commit(act: () => void): void {
  disk.begin();
  act();
  disk.commit();
}

function put(name: string, bytes: number): void {
  const dot = dotOf(1, 1, 1);
  const head = encodeHead({ context: [dot], siblings: [siblingOf(dot, { valueBytes: bytes })] });
  const headSum = new Uint8Array(8);
  const row = { namespace: 1, key: utf8Encode(name), position: 7, minted: null, head, headSum };
  const body = new Uint8Array(bytes).fill(bytes);
  sequence++;
  commit(() => {
    disk.put({ ...row, sequence, body });
    disk.putSideRow({ ...row, sequence: ++sequence, body, sideTable: "s", note: EMPTY });
    disk.setMeta(`m/${name}`, utf8Encode(String(bytes)));
  });
  model.set(name, bytes);
}

function remove(name: string): void {
  commit(() => {
    disk.delete(1, utf8Encode(name));
    disk.deleteSideRow("s", 1, utf8Encode(name));
    disk.deleteMeta(`m/${name}`);
  });
  model.delete(name);
}

function expectWhole(): void {
  const names = [...model.keys()].sort();
  const all = { namespace: 1, start: EMPTY, end: null, reverse: false, limit: 1_000 };
  expect(disk.scan(all).map(({ key }) => bytesToHex(key))).toEqual(
    names.map((name) => bytesToHex(utf8Encode(name))),
  );
  for (const [name, bytes] of model) {
    const key = utf8Encode(name);
    const body = new Uint8Array(bytes).fill(bytes);
    const found = [disk.get(1, key), ...disk.sideRowsOf(1, key)];
    // Compared by hand: the matcher takes seconds to walk every byte.
    expect(found.map((row) => row !== undefined && equalBytes(row.body, body))).toEqual([
      true,
      true,
    ]);
  }
  expect(disk.metaNames("m/")).toEqual(names.map((name) => `m/${name}`));
  expect(disk.usage().rows).toBe(model.size);
}

function events(): string[] {
  return logger.lines.map(({ event }) => event);
}

test("its rows go over to a smaller one while they change, which then gives pages back by itself", async () => {
  disk.maintain();
  const before = statSync(path).size;
  for (let step = 0; disk.tidy(16); step++) {
    put(`k${50 + (step % 10)}`, 10_000 + step);
    put(`new${step}`, step);
    if (step % 3 === 0) remove(`new${step}`);
    await DONE;
    if (step > 200) throw new Error("no end");
  }
  expect(events()).toEqual(["database-renewal-began", "database-renewed"]);
  expect(readdirSync(directory.path).sort()).toEqual(["gyre.db"]);
  expect(statSync(path).mode & 0o777).toBe(0o600);
  put("after", 3);
  expectWhole();
  disk.maintain();
  expect(statSync(path).size).toBeLessThan(before / 2);
  expect(disk.verify()).toBe(true);
  disk.close();
  const database = driver.open(path);
  expect(database.prepare("PRAGMA auto_vacuum").get()).toEqual({ auto_vacuum: 2 });
  database.close();
  open();
  expect(disk.uncleanStop).toBe(false);
  expectWhole();
});

test("a repair during a renewal would sort in files, and later transactions use memory again", async () => {
  while (disk.tidy(16)) {
    put("new", 1);
    expect(connection.prepare("PRAGMA temp_store").get()).toEqual({ temp_store: 1 });
    await DONE;
  }
  expect(events()).toContain("database-renewed");
  expect(connection.prepare("PRAGMA temp_store").get()).toEqual({ temp_store: 2 });
  expect(connection.prepare("PRAGMA temp_store_directory").all()).toEqual([]);
});

test("a copy starts again if the format is raised meanwhile, and has the new one", async () => {
  disk.maintain();
  for (let step = 0; disk.tidy(16); step++) {
    if (step === 2) commit(() => disk.setMeta(CLUSTER_VERSION_META, new Uint8Array([1])));
    await DONE;
    if (step > 200) throw new Error("no end");
  }
  const began = "database-renewal-began";
  expect(events()).toEqual([began, began, "database-renewed"]);
  disk.close();
  const database = driver.open(path);
  expect(database.prepare("PRAGMA user_version").get()).toEqual({ user_version: 8 });
  database.close();
  open();
  expectWhole();
});

test("whenever the process ends, everything is there, and the next start restarts", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(12), { minLength: 1, maxLength: 4 }), (runs) => {
      for (const steps of runs) {
        for (let step = 0; step < steps; step++) {
          disk.tidy(8);
          put(`k${50 + (step % 10)}`, 1_000 + step);
        }
        disk.abandon();
        open();
        expect(existsSync(`${path}.smaller`)).toBe(false);
        expectWhole();
      }
    }),
    { numRuns: 5 },
  );
});

test("a process that dies while the files change places leaves one of them whole under the name", async () => {
  const found: string[] = [];
  for (let moments = 0; found.at(-1) !== "alive"; moments++) {
    livesFor = moments;
    found.push("alive");
    try {
      while (disk.tidy(100)) await DONE;
    } catch {
      found[moments] = existsSync(`${path}.smaller`) ? "old" : "new";
    }
    livesFor = Number.POSITIVE_INFINITY;
    disk.abandon();
    open();
    expectWhole();
    put(`later${moments}`, 5);
  }
  // Before each sync and the rename, after that; then none is left to be renewed.
  expect(found).toEqual(["old", "old", "old", "new", "alive"]);
});

function failAt(failing: Parameters<typeof mayFail>[0]): void {
  mayFail = (step) => {
    if (step === failing) throw new Error("injected");
  };
}

test.each(["sync", "rename"] as const)(
  "a copy whose final %s fails is discarded, and the old file stays in use until a retry",
  async (step) => {
    failAt(step);
    while (disk.tidy(100)) await DONE;
    expect(events()).toEqual(["database-renewal-began", "database-not-renewed"]);
    expect(existsSync(`${path}.smaller`)).toBe(false);
    put("after", 3);
    expectWhole();
    mayFail = () => undefined;
    nowMs = 6 * 3_600_000 - 1;
    // Only the erasure that is due by now has work to do.
    do expect(disk.isRenewing()).toBe(false);
    while (disk.tidy(100));
    expect(disk.isRenewing()).toBe(false);
    nowMs++;
    while (disk.tidy(100)) await DONE;
    expect(events().at(-1)).toBe("database-renewed");
    expectWhole();
  },
);

// The renewal logged the error and closed the connection, whose checkpoint copied the frames that the fsync had lost.
test.each(["complete", "discarded"])(
  "an I/O error in the checkpoint after a %s copy is left to stop the node",
  async (copy) => {
    if (copy === "discarded") synced = () => Promise.reject(new Error("another fault"));
    const old = connection;
    const exec = old.exec.bind(old);
    old.exec = (sql) => {
      if (sql.includes("wal_checkpoint")) throw new SqliteError("io", "injected");
      exec(sql);
    };
    const renew = async (): Promise<void> => {
      while (disk.tidy(100)) await DONE;
    };
    await expect(renew()).rejects.toThrow("injected");
    expect(connection).toBe(old);
  },
);

test("nothing is written to a new file whose name could not be synced", async () => {
  failAt("sync of the name");
  const renew = async (): Promise<void> => {
    while (disk.tidy(100)) await DONE;
  };
  await expect(renew()).rejects.toThrow("injected");
  await expect(renew()).rejects.toThrow();
  expect(() => put("after", 3)).toThrow();
});

test("the late fsync of a discarded copy does not vouch for the next one", async () => {
  const pending: PromiseWithResolvers<void>[] = [];
  synced = () => {
    const sync = Promise.withResolvers<void>();
    pending.push(sync);
    return sync.promise;
  };
  while (pending.length < 1) disk.tidy(100);
  const backup = disk.backupTo(join(directory.path, "backup"));
  disk.tidy(100);
  await backup;
  while (pending.length < 2) disk.tidy(100);
  pending[0]?.resolve();
  await DONE;
  expect(disk.tidy(100)).toBe(true);
  pending[1]?.reject(new Error("injected"));
  while (disk.tidy(100)) await DONE;
  expect(events().at(-1)).toBe("database-not-renewed");
  expectWhole();
});

test("the disk must have space for both files, and the copy stops if space runs low", () => {
  freeBytes = 2 ** 20;
  expect(disk.tidy(100)).toBe(false);
  expect(events()).toEqual([]);
  freeBytes = 2 ** 40;
  disk.tidy(1);
  freeBytes = 2 ** 20;
  expect(disk.tidy(100)).toBe(false);
  expect(events()).toEqual(["database-renewal-began", "database-not-renewed"]);
  expect(existsSync(`${path}.smaller`)).toBe(false);
  expectWhole();
});

test("a file in which a key is corrupt stays as it is: the index still knows the key", () => {
  const row = { namespace: 1, key: utf8Encode("key-to-rot"), position: 7, minted: null };
  const body = utf8Encode("x".repeat(100));
  commit(() => disk.put({ ...row, sequence: 1_000_000, head: EMPTY, headSum: EMPTY, body }));
  disk.close();
  const bytes = readFileSync(path);
  const end = bytes.indexOf("x".repeat(100));
  const at = bytes.lastIndexOf("key-to-rot", end);
  expect(end - at).toBeLessThan(100);
  bytes[at + 9] = "u".charCodeAt(0);
  writeFileSync(path, bytes);
  open();
  while (disk.tidy(100));
  expect(events()).toEqual(["database-renewal-began", "database-not-renewed"]);
  expect(readFileSync(path).includes("key-to-rou")).toBe(true);
});

test("a copy whose fsync failed never replaces the file, even if the next fsync succeeds", async () => {
  synced = () => Promise.reject(new Error("EIO"));
  while (disk.tidy(100)) await new Promise((resolve) => setImmediate(resolve));
  expect(events()).toEqual(["database-renewal-began", "database-not-renewed"]);
  expectWhole();
});

test("a file with a corrupt large body sequence is kept: a lookup would miss the bodies after it", async () => {
  disk.close();
  const bytes = readFileSync(path);
  // What stands behind the number: the types of the columns, then the place.
  const first = bytes.indexOf(Buffer.from([101, 7, 0, 1, 0x8c, 0x9a, 0x4c, 0, 7]));
  expect(first).toBeGreaterThan(0);
  bytes[first] = 101 ^ 0x10;
  writeFileSync(path, bytes);
  open();
  while (disk.tidy(1)) await DONE;
  expect(events()).toEqual(["database-renewal-began", "database-not-renewed"]);
  model.delete("k50");
  for (const [name, length] of model) {
    expect([name, disk.get(1, utf8Encode(name))?.body.length]).toEqual([name, length]);
  }
});

test("a copy that was begun continues when new rows have taken the free pages", async () => {
  disk.tidy(1);
  for (let i = 0; i < 50; i++) put(`k${i}`, 100_000);
  while (disk.tidy(100)) await DONE;
  expect(events()).toEqual(["database-renewal-began", "database-renewed"]);
  expectWhole();
});

test("a copy that cannot follow the changes ends, before they fill the memory", () => {
  disk.close();
  const database = driver.open(path);
  database.prepare("ATTACH ? AS smaller").run(`${path}.smaller`);
  beginCopy(database);
  const copy = new DatabaseCopy(database);
  expect(copy.step(1)).toBe(true);
  database.exec("INSERT INTO changed_meta (rowid, name) VALUES (1000001, 'm')");
  expect(copy.step(1)).toBe(true);
  database.exec("INSERT INTO changed_meta (rowid, name) VALUES (1, 'z'), (1000001, 'm')");
  expect(() => copy.step(1)).toThrow("rows change faster than they are copied");
  database.close();
});

test("a renewal in the smallest steps ends although large values are written steadily", async () => {
  for (let step = 10; step < 50 && disk.tidy(4); step++) {
    for (let i = 0; i < 4; i++) put(`new${step}/${i}`, 100_000);
    await DONE;
  }
  expect(events()).toEqual(["database-renewal-began", "database-renewed"]);
  expectWhole();
});

test("the steps of a renewal make no checkpoint due", () => {
  disk.maintain();
  for (let step = 0; step < 100; step++) disk.tidy(512);
  expect([disk.isRenewing(), disk.maintenanceDue]).toEqual([true, false]);
});

test("a backup ends a copy that is being made, and the next one begins after it", async () => {
  disk.tidy(1);
  const backup = disk.backupTo(join(directory.path, "backup"));
  while (disk.tidy(100)) await DONE;
  expect(disk.isRenewing()).toBe(false);
  put("meanwhile", 1_000);
  await backup;
  while (disk.tidy(100)) await DONE;
  expect(events()).toEqual([
    "database-renewal-began",
    "database-renewal-began",
    "database-renewed",
  ]);
  expectWhole();
});

test("a corrupt pointer map that a move finds costs no rows: a copy rebuilds it", async () => {
  while (disk.tidy(100)) await DONE;
  for (let i = 0; i < 50; i++) put(`k${i}`, 100_000);
  put("last", 100_000);
  for (let i = 0; i < 50; i++) remove(`k${i}`);
  disk.close();
  const bytes = readFileSync(path);
  const page = bytes.length / PAGE_BYTES;
  // After each list follow the 819 pages that it is about, with 5 bytes for each (https://www.sqlite.org/fileformat2.html, section 1.8).
  const list = page - ((page - 2) % 820);
  const at = (list - 1) * PAGE_BYTES + (page - list - 1) * 5 + 4;
  bytes[at] = (bytes[at] ?? 0) ^ 1;
  writeFileSync(path, bytes);
  open();
  while (disk.tidy(100)) await DONE;
  expect(isSuspected).toBe(true);
  expect(events()).toEqual(["database-renewal-began", "database-renewed"]);
  expectWhole();
  disk.close();
  const database = driver.open(path);
  expect(database.prepare("PRAGMA quick_check").all()).toEqual([{ quick_check: "ok" }]);
  database.close();
});

/** Renews the file with `durability=power`. Returns the numbers of the commits that were reported as durable. */
async function renewDurably(openLog: () => SyncedFile): Promise<number[]> {
  const durable: number[] = [];
  disk.close();
  open({ durability: "power", openLog, onCommit: (commit) => void durable.push(commit) });
  while (disk.tidy(1_000)) await DONE;
  expect(events()).toContain("database-renewed");
  durable.length = 0;
  return durable;
}

function commitInBackground(): BackgroundSync {
  const background = disk.background as BackgroundSync;
  background.begin();
  disk.setMeta("name", Uint8Array.of(1));
  disk.commit();
  return background;
}

// SQLite creates the new file's log only when it is first read. The node could not open it, and never synced again.
test("after a renewal, commits are synced through the new file's log", async () => {
  const syncedInodes: number[] = [];
  const durable = await renewDurably(() => {
    const file = openSyncedFile(`${path}-wal`);
    const { ino } = statSync(`${path}-wal`);
    return { ...file, syncNow: () => void syncedInodes.push(ino) };
  });
  const background = commitInBackground();
  expect(durable).toEqual([]);
  expect(await new Promise((done) => background.sync(done))).toBe(null);
  expect(durable).toHaveLength(1);
  commitInBackground().syncNow();
  expect(syncedInodes).toEqual([statSync(`${path}-wal`).ino]);
});

test("while the new file's log cannot be opened, SQLite syncs each commit", async () => {
  let opens = 0;
  let isOutOfFiles = true;
  const durable = await renewDurably(() => {
    if (opens++ > 0 && isOutOfFiles) throw new Error("EMFILE");
    return openSyncedFile(`${path}-wal`);
  });
  const background = commitInBackground();
  expect(durable).toHaveLength(1);
  expect(await new Promise((done) => background.sync(done))).toBe(null);
  isOutOfFiles = false;
  commitInBackground();
  expect(durable).toHaveLength(1);
  background.syncNow();
  expect(durable).toHaveLength(2);
});
