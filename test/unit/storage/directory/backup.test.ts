import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { parseClusterId, parseNodeId } from "../../../../src/core/base/ids.ts";
import {
  ACTOR_META,
  REBUILDING_META,
  RESTORED_META,
} from "../../../../src/storage/contract/meta-names.ts";
import { RESTORED_SIDE_TABLE } from "../../../../src/storage/contract/side-tables.ts";
import { decodeManifest, type Manifest } from "../../../../src/storage/directory/manifest.ts";
import {
  type Afresh,
  type RestoredMeta,
  restoreBackup,
} from "../../../../src/storage/directory/restore.ts";
import { type OpenedDirectory, openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { type StoreBench, storeOver } from "../../../support/store-bench.ts";

const drivers = await sqliteDrivers();
const hasher = await createTestHasher();
const CLUSTER = parseClusterId("c".repeat(32));
const MARK = "a/mark";
const LEFT = "left/mark";
/** Far more than a backup of a few slices has to wait for. */
const WRITES_MAX = 1000;
const meta = new Map([
  [MARK, null],
  [LEFT, new Uint8Array([2])],
]);
let temporary: TemporaryDirectory;
let path: string;
let target: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
  target = join(temporary.path, "restored");
});
afterEach(() => temporary.remove());

for (const driver of drivers) {
  const files = createSystemFiles(driver);

  function used(rows: number): { directory: OpenedDirectory; bench: StoreBench } {
    const directory = openTestDirectory(driver, path);
    directory.setClusterId(CLUSTER);
    const bench = storeOver(hasher, directory.disk);
    bench.store.meta.set(MARK, new Uint8Array([1]));
    for (let i = 0; i < rows; i++) bench.write(`key-${i}`, `value ${i}`);
    bench.clock.endTurn();
    return { directory, bench };
  }

  function close({ directory, bench }: ReturnType<typeof used>): void {
    bench.store.close();
    directory.close();
  }

  const backedUpNow = ({ directory, bench }: ReturnType<typeof used>) =>
    directory.backup("1.2.3", () => bench.store.commitNow());

  const afresh = (_found: RestoredMeta, { nodeId, clusterId }: Manifest): Afresh => ({
    identity: { nodeId, clusterId },
    meta,
  });
  const restore = (backup: string, isAfresh = false) =>
    restoreBackup({ files, driver, hasher, backup, target, afresh: isAfresh ? afresh : null });

  describe(`backup with ${driver.name}`, () => {
    test("of a live database is a consistent snapshot with a manifest", async () => {
      const node = used(300);
      const making = backedUpNow(node);
      // Commits go on meanwhile: each is in the copy as a whole, or not at all.
      for (let turn = 0; turn < 5; turn++) {
        for (let i = 0; i < 20; i++) node.bench.write(`late-${turn}-${i}`, "v");
        node.bench.clock.endTurn();
        await new Promise((next) => setImmediate(next));
      }
      const { path: backup, manifest } = await making;
      expect(manifest).toMatchObject({
        gyre: "1.2.3",
        nodeId: node.directory.nodeId,
        clusterId: CLUSTER,
        boots: 1,
      });
      expect((manifest.rows - 300) % 20).toBe(0);
      expect(decodeManifest(readFileSync(join(backup, "manifest.json")))).toEqual(manifest);
      expect(readdirSync(backup).sort()).toEqual(["gyre.db", "manifest.json"]);
      close(node);
    });

    test("of a node that writes in every event-loop turn finishes", async () => {
      const node = used(3000);
      let isMade = false;
      let writes = 0;
      // As requests do: the transaction is open whenever the next slice is due.
      const write = (): void => {
        if (isMade) return;
        node.bench.clock.endTurn();
        node.bench.write(`late-${writes++}`, "v");
        if (writes < WRITES_MAX) setImmediate(write);
      };
      write();
      const { manifest } = await backedUpNow(node);
      isMade = true;
      expect(manifest.rows).toBeGreaterThanOrEqual(3001);
      expect(writes).toBeLessThan(WRITES_MAX);
      close(node);
    });

    test("includes the open batch, and runs one at a time", async () => {
      const node = used(3);
      node.bench.write("uncommitted", "v");
      const making = backedUpNow(node);
      await expect(backedUpNow(node)).rejects.toThrow("another backup");
      expect((await making).manifest.rows).toBe(4);
      close(node);
    });

    test("of a damaged database fails verification", async () => {
      close(used(300));
      const bytes = readFileSync(join(path, "gyre.db"));
      const at = bytes.indexOf("value 200");
      bytes[at] = (bytes[at] ?? 0) ^ 1;
      writeFileSync(join(path, "gyre.db"), bytes);
      const directory = openTestDirectory(driver, path);
      await expect(directory.backup("1.2.3", () => true)).rejects.toThrow("gyre verify");
      const [backup = ""] = readdirSync(join(path, "backups"));
      expect(existsSync(join(path, "backups", backup, "manifest.json"))).toBe(false);
      directory.close();
    });

    test("of a restored node is refused until all its rows are decided", async () => {
      const node = used(3);
      const { path: backup } = await backedUpNow(node);
      close(node);
      await restore(backup);
      const directory = openTestDirectory(driver, target);
      const { store, clock } = storeOver(hasher, directory.disk);
      const refused = async (): Promise<void> => {
        await expect(directory.backup("1.2.3", () => true)).rejects.toThrow(
          "the node was restored",
        );
        expect(readdirSync(join(target, "backups"))).toEqual([]);
      };
      await refused();
      while (store.isRestoring) {
        store.drainRestored(10);
        clock.endTurn();
      }
      await refused();
      for (const row of store.scanSideTable(RESTORED_SIDE_TABLE, null, 10).rows)
        store.dropSideRow([row]);
      expect((await directory.backup("1.2.3", () => true)).manifest.rows).toBe(0);
      store.close();
      directory.close();
    });
  });

  describe(`restore with ${driver.name}`, () => {
    async function backedUp(): Promise<{ backup: string; nodeId: string; actorId: string }> {
      const node = used(50);
      const { path: backup } = await backedUpNow(node);
      const { actorId } = node.bench.store;
      close(node);
      return { backup, nodeId: node.directory.nodeId, actorId };
    }

    test("keeps the node id, with a new actor, a much higher boot count and restored rows", async () => {
      const { backup, nodeId, actorId } = await backedUp();
      await restore(backup);
      const directory = openTestDirectory(driver, target);
      expect(directory.nodeId as string).toBe(nodeId);
      expect(directory.clusterId).toBe(CLUSTER);
      expect(directory.incarnation).toBeGreaterThan(65_536);
      expect(directory.forgotten).toBe(true);
      expect(directory.disk.getMeta(ACTOR_META)).toBeUndefined();
      expect(directory.disk.getMeta(RESTORED_META)).toBeDefined();
      expect(directory.disk.getMeta(REBUILDING_META)).toBeDefined();
      expect(directory.disk.getMeta(MARK)).toBeDefined();
      expect(directory.disk.getMeta(LEFT)).toBeUndefined();
      const bench = storeOver(hasher, directory.disk);
      expect(bench.store.actorId as string).not.toBe(actorId);
      expect(bench.store.usage().rows).toBe(0);
      bench.store.close();
      directory.close();
    });

    test("of a whole cluster removes only what would keep a node from using its layout", async () => {
      const { backup } = await backedUp();
      await restore(backup, true);
      const directory = openTestDirectory(driver, target);
      expect(directory.forgotten).toBe(false);
      expect(directory.disk.getMeta(MARK)).toBeUndefined();
      expect(directory.disk.getMeta(LEFT)).toEqual(new Uint8Array([2]));
      expect(directory.disk.getMeta(ACTOR_META)).toBeUndefined();
      expect(directory.disk.getMeta(RESTORED_META)).toBeDefined();
      directory.close();
    });

    test("starts under another id on request", async () => {
      const { backup } = await backedUp();
      const identity = { nodeId: parseNodeId("9".repeat(32)), clusterId: CLUSTER };
      const parts = { files, driver, hasher, backup, target };
      await restoreBackup({ ...parts, afresh: () => ({ identity, meta: new Map() }) });
      const directory = openTestDirectory(driver, target);
      expect(directory).toMatchObject(identity);
      expect(directory.forgotten).toBe(false);
      directory.close();
    });

    test("refuses a directory that is not empty, and leaves it alone", async () => {
      const { backup } = await backedUp();
      mkdirSync(target);
      writeFileSync(join(target, "note"), "mine");
      await expect(restore(backup)).rejects.toThrow("it is not empty");
      expect(readdirSync(target)).toEqual(["note"]);
    });

    test("treats the root of a new file system as empty, also with a .gitignore", async () => {
      const { backup } = await backedUp();
      mkdirSync(join(target, "lost+found"), { recursive: true });
      writeFileSync(join(target, ".gitignore"), "*\n");
      await restore(backup);
      expect(existsSync(join(target, "identity.json"))).toBe(true);
    });

    test("locks a half-restored directory, and cleans up only its own files", async () => {
      const { backup } = await backedUp();
      const started: string[] = [];
      const failing = {
        ...files,
        copy: async (from: string, to: string) => {
          await files.copy(from, to);
          writeFileSync(join(target, "note"), "mine");
          try {
            openTestDirectory(driver, target).close();
            started.push("yes");
          } catch (error) {
            started.push(String(error));
          }
          throw new Error("no room");
        },
      };
      const parts = { driver, hasher, backup, target, afresh: null };
      await expect(restoreBackup({ ...parts, files: failing })).rejects.toThrow("no room");
      expect(started).toEqual([expect.stringContaining("another process is using it")]);
      expect(readdirSync(target)).toEqual(["note"]);
      rmSync(join(target, "note"));
      await restore(backup);
      const directory = openTestDirectory(driver, target);
      await expect(restore(backup)).rejects.toThrow("it is not empty");
      directory.close();
    });

    test("refuses an unfinished, modified or invalid backup", async () => {
      const { backup } = await backedUp();
      const manifest = readFileSync(join(backup, "manifest.json"));
      const database = readFileSync(join(backup, "gyre.db"));
      rmSync(join(backup, "manifest.json"));
      await expect(restore(backup)).rejects.toThrow("it has no manifest.json");
      writeFileSync(join(backup, "manifest.json"), '{"format": 1}');
      await expect(restore(backup)).rejects.toThrow(/parse .*manifest\.json/);
      writeFileSync(join(backup, "manifest.json"), manifest);
      database[9_000] = (database[9_000] ?? 0) ^ 1;
      writeFileSync(join(backup, "gyre.db"), database);
      await expect(restore(backup)).rejects.toThrow(/gyre\.db .*manifest/);
      expect(existsSync(target)).toBe(false);
    });
  });
}
