/** A backup neither takes the space that clients need, nor stays behind unfinished. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { cpSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import type { Files } from "../../../../src/env/files.ts";
import { machineBackups } from "../../../../src/machine/monitor/machine-monitor.ts";
import { writeMachine } from "../../../../src/offline/machine-directory.ts";
import { stopIfSpaceIsNeeded } from "../../../../src/storage/directory/backup-space.ts";
import { contentsOf, openTestDirectory } from "../../../support/data-directories.ts";
import { SingleNode } from "../../../support/every-sort-of-row.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { writeLarge } from "../../../support/large-rows.ts";
import { systemDriver, temporaryDirectory } from "../../../support/sqlite-drivers.ts";
import { recordingLogger, storeOver, TurnClock } from "../../../support/store-bench.ts";

const driver = await systemDriver();
const hasher = await createTestHasher();
const system = createSystemFiles(driver);
const MIB = 2 ** 20;
const DISK_BYTES = 100 * MIB;
const SPARED_BYTES = 10 * MIB;

let temporary: ReturnType<typeof temporaryDirectory>;
let path: string;
let backups: string;
let databaseBytes: number;
let opened: ReturnType<typeof openTestDirectory> | undefined;

beforeEach(async () => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
  backups = join(path, "backups");
  const directory = openTestDirectory(driver, path);
  const bench = storeOver(hasher, directory.disk, { valueFiles: directory.values });
  for (let i = 0; i < 50; i++) bench.write(`key-${i}`, "v".repeat(100_000));
  await writeLarge(bench, "large");
  bench.clock.endTurn();
  bench.store.close();
  directory.close();
  databaseBytes = statSync(join(path, "gyre.db")).size;
});
afterEach(() => {
  opened?.close();
  temporary.remove();
});

function open(changes: Partial<Files> = {}) {
  opened?.close();
  const directory = openTestDirectory(driver, path, "power", { ...system, ...changes });
  opened = directory;
  return {
    directory,
    backUp: (into?: string) => directory.backup("1.2.3", () => true, into),
    events: () => directory.logger.lines.map(({ event }) => event),
  };
}

function withFree(freeBytes: () => number): Pick<Files, "freeSpace"> {
  return { freeSpace: () => Promise.resolve({ bytes: DISK_BYTES, freeBytes: freeBytes() }) };
}

/** Keeps what a crash just before a manifest would leave of `backup-0`, as `backup-1`. */
const crashing: Pick<Files, "writeAsync"> = {
  writeAsync: (file, bytes) => {
    if (file === join(backups, "backup-0/manifest.json")) {
      cpSync(join(backups, "backup-0"), join(backups, "backup-1"), { recursive: true });
    }
    return system.writeAsync(file, bytes);
  },
};

describe("a node's backup", () => {
  test("is refused unless it fits beside the space for clients", async () => {
    let freeBytes = databaseBytes + SPARED_BYTES - 1;
    const { backUp } = open(withFree(() => freeBytes));
    await expect(backUp()).rejects.toThrow("the backup needs");
    expect(readdirSync(backups)).toEqual([]);
    freeBytes++;
    await backUp();
  });

  test("needs space for large values if they cannot be linked, also on one device", async () => {
    const canLink = () => Promise.resolve(false);
    const { backUp } = open({ ...withFree(() => databaseBytes + SPARED_BYTES), canLink });
    await expect(backUp()).rejects.toThrow("the backup needs");
  });

  test("is made on a disk whose size is unknown", async () => {
    await open({ freeSpace: () => Promise.resolve({ bytes: 0, freeBytes: 0 }) }).backUp();
  });

  test.each([
    ["the copy", "unfinished", "writeAsync"],
    ["the read-back", "gyre.db", "syncAsync"],
    ["the hashing", "values", "syncDirectory"],
  ] as const)("stops during %s if clients need the space", async (_, after, operation) => {
    const done: string[] = [];
    const noting = (name: "writeAsync" | "syncAsync" | "syncDirectory") => {
      return (file: string, bytes?: Uint8Array) => {
        done.push(`${name} ${file.split("/").at(-1)}`);
        return system[name](file, bytes as Uint8Array);
      };
    };
    const hasBegun = (): boolean => system.exists(join(backups, "backup-0/gyre.db"));
    const last = `${operation} ${after}`;
    const { backUp } = open({
      ...withFree(() => (hasBegun() && done.includes(last) ? SPARED_BYTES - 1 : DISK_BYTES)),
      writeAsync: noting("writeAsync"),
      syncAsync: noting("syncAsync"),
      syncDirectory: noting("syncDirectory"),
    });
    await expect(backUp()).rejects.toThrow(/^Cannot finish the backup .* clients need the space/);
    expect(done.at(-1)).toBe(last);
    expect(readdirSync(backups)).toEqual([]);
  });

  test("stops once a write has found the disk full, as under a quota", async () => {
    const parts = { files: system, target: temporary.path, running: { isDiskFull: () => true } };
    await expect(stopIfSpaceIsNeeded(parts, path)).rejects.toThrow("the disk is full");
  });
});

describe("an unfinished backup", () => {
  test("is removed by the node that began it, and its complete backups stay", async () => {
    await open(crashing).backUp();
    // A crash just after the manifest leaves the mark.
    cpSync(join(backups, "backup-1/unfinished"), join(backups, "backup-0/unfinished"));
    const complete = contentsOf(join(backups, "backup-0"));
    const { directory, events } = open();
    await directory.removeUnfinishedBackups();
    expect(readdirSync(backups)).toEqual(["backup-0"]);
    expect(contentsOf(join(backups, "backup-0"))).toEqual(complete);
    expect(events()).toEqual(["unfinished-backup-removed"]);
  });

  test("is removed when its node starts", async () => {
    await open(crashing).backUp();
    opened?.close();
    const node = await SingleNode.start(driver, path);
    while (system.exists(join(backups, "backup-1"))) await new Promise(setImmediate);
    await node.stop();
    expect(readdirSync(backups)).toEqual(["backup-0"]);
  });

  test("is removed before the next backup", async () => {
    const { backUp } = open(crashing);
    await backUp();
    rmSync(join(backups, "backup-0"), { recursive: true });
    await open().backUp();
    expect(readdirSync(backups)).toEqual(["backup-0"]);
  });

  test.each([
    ["has no mark", (backup: string) => rmSync(join(backup, "unfinished"))],
    ["is another node's", (backup: string) => writeFileSync(join(backup, "unfinished"), "other\n")],
    ["has an operator's file", (backup: string) => writeFileSync(join(backup, "notes"), "mine")],
  ])("is only reported if it %s", async (_, change) => {
    await open(crashing).backUp();
    change(join(backups, "backup-1"));
    mkdirSync(join(backups, "mine"));
    writeFileSync(join(backups, "mine/gyre.db"), "mine");
    const before = contentsOf(backups);
    const { directory } = open();
    await directory.removeUnfinishedBackups();
    expect(contentsOf(backups)).toEqual(before);
    expect(directory.logger.lines).toMatchObject([
      { event: "backup-unfinished", fields: { path: join(backups, "backup-1") } },
    ]);
  });

  test("is left alone while it is being written", async () => {
    const { directory, backUp, events } = open();
    const making = backUp();
    while (!system.exists(join(backups, "backup-0/gyre.db"))) await new Promise(setImmediate);
    await Promise.all([directory.removeUnfinishedBackups(), making]);
    expect(events()).toEqual([]);
  });
});

describe("a machine's backup", () => {
  function machine(changes: Partial<Files>) {
    const { backUp } = open();
    writeMachine(system, path, { label: "m", cores: 2 });
    mkdirSync(join(path, "members/1"), { recursive: true });
    writeFileSync(join(path, "members/1/gyre.db"), new Uint8Array(MIB));
    const parts = { path, logger: recordingLogger(), clock: new TurnClock() };
    const { backup, removeUnfinished } = machineBackups({
      ...parts,
      files: { ...system, ...changes },
    });
    const backupTo = async (target: string) => (await backUp(target)).manifest;
    return { removeUnfinished, backUp: () => backup([0, 1].map((index) => ({ index, backupTo }))) };
  }

  test("is refused unless all members fit", async () => {
    const { backUp } = machine(withFree(() => databaseBytes + SPARED_BYTES));
    await expect(backUp()).rejects.toThrow("the backup needs");
    expect(readdirSync(backups)).toEqual([]);
  });

  test("is removed if it is unfinished, although its members are complete", async () => {
    const { backUp, removeUnfinished } = machine(crashing);
    await backUp();
    expect(readdirSync(join(backups, "backup-1/members/1"))).toContain("manifest.json");
    await removeUnfinished();
    expect(readdirSync(backups)).toEqual(["backup-0"]);
    expect(readdirSync(join(backups, "backup-0")).sort()).toEqual(["manifest.json", "members"]);
  });
});
