/**
 * Back up, verify, restore, start, and compare every key. Each sort of row meets damage to each sort of page, and each
 * case ends with all data served, or with an error from the backup.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createDataWorld } from "../../../runtimes/cli/data-world.ts";
import {
  backupData,
  type DataWorld,
  requestDataRepair,
  restoreData,
  verifyData,
} from "../../../src/offline/data-tools.ts";
import { verifyNodeBackup } from "../../../src/offline/verify-node-backup.ts";
import { QUARANTINE_SIDE_TABLE } from "../../../src/storage/contract/side-tables.ts";
import { makeBackup } from "../../../src/storage/directory/backup.ts";
import { DataDirectoryError } from "../../../src/storage/directory/data-directory-error.ts";
import { decodeIdentity, encodeIdentity } from "../../../src/storage/directory/identity.ts";
import { IDENTITY_FILES } from "../../../src/storage/directory/identity-file.ts";
import { decodeManifest } from "../../../src/storage/directory/manifest.ts";
import { readingAsync } from "../../../src/storage/directory/reading.ts";
import { contentsOf, openTestDirectory } from "../../support/data-directories.ts";
import { damagePage, PAGE_DAMAGE, pagesBySort } from "../../support/database-pages.ts";
import { type Served, SingleNode, writeEverySortOfRow } from "../../support/every-sort-of-row.ts";
import { sqliteDrivers, temporaryDirectory } from "../../support/sqlite-drivers.ts";
import { storeOver } from "../../support/store-bench.ts";

/** No row depends on these pages. */
const REDUNDANT = [
  ...["record_place leaf", "record_place interior"],
  ...["aside_place leaf", "aside_place interior"],
  ...["pointer map", "free list", "free"],
];
const VITAL = [
  ...["record leaf", "record interior", "record overflow", "aside leaf", "aside interior"],
  ...["large_body leaf", "large_body interior", "large_body overflow"],
  ...["meta leaf", "counter leaf", "schema"],
];
const SIDE_ROWS = 40;
const injected = (): never => {
  throw new Error("injected");
};
const unseen = (): Promise<void> => Promise.resolve();

describe.each((await sqliteDrivers()).map((driver) => ({ name: driver.name, driver })))(
  "a backup with $name",
  ({ driver }) => {
    const temporary = temporaryDirectory();
    const original = join(temporary.path, "original");
    let world: DataWorld;
    let served: Served;
    let pages: Map<string, number[]>;

    beforeAll(async () => {
      world = await createDataWorld(driver);
      const node = await SingleNode.start(driver, original);
      served = await node.read(await writeEverySortOfRow(node));
      await node.stop();
      addSideRows();
      execute(
        `${original}/gyre.db`,
        "CREATE TABLE freed AS SELECT zeroblob(20000); DROP TABLE freed",
      );
      pages = pagesBySort(driver, `${original}/gyre.db`);
    });
    afterAll(() => temporary.remove());

    function addSideRows(): void {
      const directory = openTestDirectory(driver, original);
      const { store, key, clock } = storeOver(world.hasher, directory.disk);
      const found = store.read(key("small"));
      if (found.state !== "record") throw new Error("The key has no row");
      for (let i = 0; i < SIDE_ROWS; i++) {
        store.setSideRow(
          QUARANTINE_SIDE_TABLE,
          key(`${"q".repeat(120)}-${i}`),
          found.record,
          null,
          new Uint8Array(0),
        );
      }
      clock.endTurn();
      store.close();
      directory.close();
    }

    function execute(file: string, sql: string): void {
      const database = driver.open(file);
      database.exec(sql);
      database.close();
    }

    function copyOfOriginal(): string {
      const data = join(mkdtempSync(join(temporary.path, "case-")), "data");
      cpSync(original, data, { recursive: true });
      return data;
    }

    /** As a running node does, whose start may not have met the damage. */
    async function backUpDamaged(damage: (file: string) => void): Promise<string> {
      const data = copyOfOriginal();
      const { nodeId, clusterId, boots } = decodeIdentity(readFileSync(`${data}/identity.json`));
      const target = `${data}-backup`;
      const parts = { ...world, nodeId, clusterId, boots, data, target, version: "1.2.3" };
      await readingAsync(world, `${data}/gyre.db`, (source) => {
        damage(`${data}/gyre.db`);
        return makeBackup({ ...parts, source, nowMs: 0, withSecret: false, onProgress: unseen });
      });
      return target;
    }

    /** Returns what the restore has repaired. */
    async function expectAllServed(backup: string): Promise<string | undefined> {
      expect((await verifyNodeBackup(world.files, backup)).findings).toEqual([]);
      const before = contentsOf(backup);
      const data = `${backup}-restored`;
      const { repaired } = await restoreData(world, { backup, data, wholeCluster: true });
      expect(contentsOf(backup)).toEqual(before);
      expect(world.files.list(data).filter((name) => name.startsWith("gyre.db"))).toEqual([
        "gyre.db",
      ]);
      const node = await SingleNode.start(driver, data);
      try {
        expect(node.errors).toEqual([]);
        expect(await node.read(Object.keys(served))).toEqual(served);
      } finally {
        await node.stop();
      }
      const { findings, database } = await verifyData(world, data, unseen);
      expect(findings.filter(({ kind }) => kind !== "note")).toEqual([]);
      expect(database?.asideRows).toBe(SIDE_ROWS);
      return repaired;
    }

    function damaging(sort: string, how: keyof typeof PAGE_DAMAGE): (file: string) => void {
      return (file) => damagePage(file, pages.get(sort)?.[0] ?? Number.NaN, PAGE_DAMAGE[how]);
    }

    test("is tested with each sort of row and of page", () => {
      expect([...pages.keys()].sort()).toEqual([...REDUNDANT, ...VITAL].sort());
      expect(served).toMatchObject({
        "/v1/kv/default/empty": "200 ",
        "/v1/kv/default/tombstone": "404 ",
        "/v1/kv/default/large": expect.stringMatching(/^200 \w{64}$/),
        "/v1/kv/default/siblings": expect.stringMatching(/^300 (?:left right|right left)$/),
        "/v1/kv/atomic/small": "200 small",
        "/v1/kv/atomic/tombstone": "404 ",
        "/v1/kv/counters/hits": "200 7",
      });
    });

    test("of an undamaged node restores every key, and needs no repair", async () => {
      const node = await SingleNode.start(driver, copyOfOriginal());
      const response = await node.send("POST", "/v1/backups").finally(() => node.stop());
      const { path } = (await response.json()) as { path: string };
      expect(await expectAllServed(path)).toBeUndefined();
    });

    for (const how of ["zeroed", "overwritten", "miscounted"] as const) {
      test.each(REDUNDANT)(`restores every key if a page "%s" is ${how}`, async (sort) => {
        await expectAllServed(await backUpDamaged(damaging(sort, how)));
      });

      test.each(VITAL)(`fails if a page "%s" is ${how}`, async (sort) => {
        await expect(backUpDamaged(damaging(sort, how))).rejects.toThrow(DataDirectoryError);
      });
    }

    test.each(REDUNDANT)(`of a stopped node is made if a page "%s" is zeroed`, async (sort) => {
      const data = copyOfOriginal();
      damaging(sort, "zeroed")(`${data}/gyre.db`);
      writeFileSync(`${data}/gyre.db.condemned`, "malformed");
      writeFileSync(`${data}/identity.json`, "");
      const target = `${data}-backup`;
      await backupData(world, { data, target, withSecret: false }, unseen);
      await expectAllServed(target);
    });

    test.each(REDUNDANT)(
      `is not needed if a page "%s" is zeroed: a start keeps every key`,
      async (sort) => {
        const data = copyOfOriginal();
        damaging(sort, "zeroed")(`${data}/gyre.db`);
        await requestDataRepair(world, data);
        const node = await SingleNode.start(driver, data);
        try {
          expect(node.errors).toEqual([]);
          expect(await node.read(Object.keys(served))).toEqual(served);
        } finally {
          await node.stop();
        }
      },
    );

    test("is refused after any flipped bit in its manifest", async () => {
      const bytes = readFileSync(`${await backUpDamaged(() => undefined)}/manifest.json`);
      for (const [at, byte] of bytes.entries()) {
        for (let bit = 0; bit < 8; bit++) {
          const flipped = Uint8Array.from(bytes).fill(byte ^ (1 << bit), at, at + 1);
          expect(() => decodeManifest(flipped)).toThrow();
        }
      }
    });

    test.each([
      ["format", 1],
      ["nodeId", "9".repeat(32)],
      ["clusterId", "9".repeat(32)],
    ])(
      "restores with a damaged %s if its manifest has no checksum, as up to 0.8.0",
      async (name, value) => {
        const backup = await backUpDamaged(() => undefined);
        const file = `${backup}/manifest.json`;
        const fields = JSON.parse(readFileSync(file, "utf8"));
        writeFileSync(file, `${JSON.stringify({ ...fields, [name]: value }, null, 2)}\n`);
        expect((await verifyNodeBackup(world.files, backup)).findings).toMatchObject([
          { kind: "damage", where: "manifest.json" },
        ]);
        const request = { backup, data: `${backup}-refused`, wholeCluster: true };
        await expect(restoreData(world, request)).rejects.toThrow('remove its "check" line');
        writeFileSync(file, readFileSync(file, "utf8").replace(/.*"check".*\n/, ""));
        await expectAllServed(backup);
        const identity = decodeIdentity(readFileSync(`${backup}-restored/identity.json`));
        expect(identity).toMatchObject({ nodeId: fields.nodeId, clusterId: fields.clusterId });
      },
    );

    test("restores a body whose position is damaged, which no checksum covers", async () => {
      const backup = await backUpDamaged((file) =>
        execute(file, "UPDATE large_body SET place = place + 1"),
      );
      expect(await expectAllServed(backup)).toContain("large body");
    });

    test("restores a database in which the name of an index has a flipped bit", async () => {
      const backup = await backUpDamaged((file) => {
        const bytes = readFileSync(file);
        bytes.write("R", bytes.indexOf("indexrecord_place") + "index".length);
        writeFileSync(file, bytes);
      });
      expect(await expectAllServed(backup)).toContain("index");
    });

    test("restores a database whose header forbids writes", async () => {
      const backup = await backUpDamaged((file) =>
        writeFileSync(file, readFileSync(file).fill(6, 18, 19)),
      );
      expect(await expectAllServed(backup)).toContain("header");
    });

    test.each([
      { wholeCluster: false },
      { wholeCluster: true },
      { wholeCluster: false, newCluster: "drill" },
    ])("of an only copy is never discarded after a restore with %j", async (how) => {
      const backup = await backUpDamaged(() => undefined);
      const data = `${backup}-restored`;
      await restoreData(world, { backup, data, ...how });
      damaging("meta leaf", "zeroed")(`${data}/gyre.db`);
      expect(() => openTestDirectory(driver, data)).toThrow("on no other node");
      expect(existsSync(`${data}/gyre.db.damaged-1`)).toBe(false);
    });

    /** Releases up to 0.7.0 restored without the mark `onlyCopy`. */
    async function restoreUnmarked(wholeCluster: boolean): Promise<string> {
      const backup = await backUpDamaged(() => undefined);
      const data = `${backup}-restored`;
      await restoreData(world, { backup, data, wholeCluster });
      const identity = decodeIdentity(readFileSync(`${data}/identity.json`));
      const unmarked = encodeIdentity({ ...identity, onlyCopy: undefined });
      for (const name of IDENTITY_FILES) writeFileSync(`${data}/${name}`, unmarked);
      return data;
    }

    test.each([
      ["meta leaf", false],
      ["meta leaf", true],
      ["schema", true],
    ])(
      `that 0.7.0 has restored is not discarded for a damaged "%s" (whole cluster: %p)`,
      async (sort, wholeCluster) => {
        const data = await restoreUnmarked(wholeCluster);
        damaging(sort, "zeroed")(`${data}/gyre.db`);
        expect(() => openTestDirectory(driver, data)).toThrow("on no other node");
        expect(existsSync(`${data}/gyre.db.damaged-1`)).toBe(false);
      },
    );

    test("of a node that is no sole owner may be discarded after a restore", async () => {
      const source = join(temporary.path, "no-owner");
      const directory = openTestDirectory(driver, source);
      const { path: backup } = await directory.backup("1.2.3", () => true);
      directory.close();
      const data = `${source}-restored`;
      await restoreData(world, { backup, data, wholeCluster: false });
      const [page = Number.NaN] = pagesBySort(driver, `${data}/gyre.db`).get("record leaf") ?? [];
      damagePage(`${data}/gyre.db`, page, PAGE_DAMAGE.zeroed);
      openTestDirectory(driver, data).close();
      expect(existsSync(`${data}/gyre.db.damaged-1`)).toBe(true);
    });

    test("whose repair fails leaves the target empty", async () => {
      const backup = await backUpDamaged(damaging("record_place leaf", "zeroed"));
      const data = `${backup}-restored`;
      const files = { ...world.files, sync: injected };
      const restored = restoreData({ ...world, files }, { backup, data, wholeCluster: true });
      await expect(restored).rejects.toThrow("injected");
      expect(world.files.list(data)).toEqual([]);
    });
  },
);
