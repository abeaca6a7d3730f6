/** Large values go into a backup and come back with it. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import {
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import type { Files } from "../../../../src/env/files.ts";
import { decodeManifest, type Manifest } from "../../../../src/storage/directory/manifest.ts";
import { restoreBackup } from "../../../../src/storage/directory/restore.ts";
import type { Durability } from "../../../../src/storage/tables/schema.ts";
import { type OpenedDirectory, openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { writeLarge } from "../../../support/large-rows.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { type StoreBench, storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
let temporary: TemporaryDirectory;
let path: string;
let target: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
  target = join(temporary.path, "restored");
});
afterEach(() => temporary.remove());

interface Used {
  readonly directory: OpenedDirectory;
  readonly bench: StoreBench;
  /** Of the values of `large-0` and up. */
  readonly names: readonly string[];
}

describe.each((await sqliteDrivers()).map((driver) => ({ name: driver.name, driver })))(
  "large values with $name",
  ({ driver }) => {
    const files = createSystemFiles(driver);

    async function used(wrapped: Files = files, durability: Durability = "power"): Promise<Used> {
      const directory = openTestDirectory(driver, path, durability, wrapped);
      const bench = storeOver(hasher, directory.disk, { valueFiles: directory.values });
      bench.write("small", "value");
      const names: string[] = [];
      for (let i = 0; i < 3; i++) {
        names.push(await writeLarge(bench, `large-${i}`));
      }
      bench.clock.endTurn();
      return { directory, bench, names };
    }

    function close({ directory, bench }: Used): void {
      bench.store.close();
      directory.close();
    }

    const backedUp = ({ directory, bench }: Used) =>
      directory.backup("1.2.3", () => bench.store.commitNow());
    const restore = (backup: string): Promise<Manifest> =>
      restoreBackup({ files, driver, hasher, backup, target, afresh: null });

    test("are synced by the backup if the node has not done so, and a failed fsync leaves no backup", async () => {
      const syncAsync = (file: string): Promise<void> =>
        file.includes("/values/") ? Promise.reject(new Error("injected")) : files.syncAsync(file);
      const node = await used({ ...files, syncAsync }, "process");
      await expect(backedUp(node)).rejects.toThrow("injected");
      expect(readdirSync(join(path, "backups"), { recursive: true })).toEqual([]);
      close(node);
    });

    test("are listed durably, and the backup's own files need no fsync on the event loop", async () => {
      const calls: string[] = [];
      const blocking =
        <Rest extends unknown[]>(act: (file: string, ...rest: Rest) => void) =>
        (file: string, ...rest: Rest): void => {
          calls.push(`blocked by ${basename(file)}`);
          act(file, ...rest);
        };
      const node = await used({
        ...files,
        makeDirectory: blocking(files.makeDirectory),
        write: blocking(files.write),
        sync: blocking(files.sync),
        rename: blocking(files.rename),
        syncAsync: (file) => {
          calls.push(basename(file));
          return files.syncAsync(file);
        },
      });
      calls.length = 0;
      await backedUp(node);
      expect(calls).toEqual(["gyre.db", "values.sha256"]);
      close(node);
    });

    test("a restore writes no identity unless the names of its other files are durable", async () => {
      const node = await used();
      const { path: backup } = await backedUp(node);
      close(node);
      let found: string[] = [];
      const syncDirectory = (directory: string): Promise<void> => {
        if (directory !== target) return files.syncDirectory(directory);
        found = files.list(target);
        return Promise.reject(new Error("injected"));
      };
      const parts = { files: { ...files, syncDirectory }, driver, hasher, backup, target };
      await expect(restoreBackup({ ...parts, afresh: null })).rejects.toThrow("injected");
      expect(found).toContain("gyre.db");
      expect(found).not.toContain("identity.json");
      expect(readdirSync(target)).toEqual([]);
    });

    test("are in the backup of a running node, whatever becomes of their rows meanwhile", async () => {
      let onCopied = (): unknown => undefined;
      const syncAsync = async (copy: string): Promise<void> => {
        onCopied();
        await files.syncAsync(copy);
      };
      const node = await used({ ...files, syncAsync });
      const [first = ""] = node.names;
      onCopied = () => {
        // The row is rewritten, and the store removes the file that it named.
        node.bench.write("large-0", "small now");
        node.bench.clock.endTurn();
        return node.directory.values.remove(first);
      };
      const { path: backup, manifest } = await backedUp(node);
      expect(readdirSync(join(backup, "values")).sort()).toEqual([...node.names].sort());
      expect(manifest.values?.count).toBe(3);
      expect(existsSync(join(path, "values", first))).toBe(false);
      close(node);
    });

    test("take no space in a backup on the node's own disk, and are listed apart from the manifest", async () => {
      const node = await used();
      const { path: backup, manifest } = await backedUp(node);
      close(node);
      for (const name of node.names) {
        const [there, here] = [backup, path].map((from) => statSync(join(from, "values", name)));
        expect(there?.ino).toBe(here?.ino ?? 0);
      }
      expect(manifest.files.map(({ name }) => name)).toEqual(["gyre.db", "values.sha256"]);
      expect(decodeManifest(readFileSync(join(backup, "manifest.json")))).toEqual(manifest);
      // The form that `sha256sum --check` reads.
      const sum = (file: string): string =>
        createHash("sha256")
          .update(readFileSync(join(backup, file)))
          .digest("hex");
      const lines = node.names.map((name) => `${sum(`values/${name}`)}  values/${name}\n`);
      expect(readFileSync(join(backup, "values.sha256"), "utf8")).toBe(lines.join(""));
    });

    test("are copied where the backup is on another disk", async () => {
      const node = await used({ ...files, share: (from, to) => files.copy(from, to) });
      const { path: backup } = await backedUp(node);
      close(node);
      for (const name of node.names) {
        const [there = "", here = ""] = [backup, path].map((from) => join(from, "values", name));
        expect(readFileSync(there).equals(readFileSync(here))).toBe(true);
        expect(statSync(there).ino).not.toBe(statSync(here).ino);
        expect(statSync(there).mode & 0o777).toBe(0o600);
      }
    });

    test("come back with the rows, as files that the backup does not share", async () => {
      const node = await used();
      const { path: backup } = await backedUp(node);
      close(node);
      await restore(backup);
      for (const name of node.names) {
        const [there = "", here = ""] = [backup, target].map((from) => join(from, "values", name));
        expect(readFileSync(here).equals(readFileSync(there))).toBe(true);
        expect(statSync(here).ino).not.toBe(statSync(there).ino);
      }
      expect(existsSync(join(target, "values.sha256"))).toBe(false);
    });

    test("that are missing, truncated or changed are detected before anything is restored", async () => {
      const node = await used();
      const { path: backup } = await backedUp(node);
      close(node);
      const [first = "", second = "", third = ""] = node.names.map((n) =>
        join(backup, "values", n),
      );
      const whole = readFileSync(first);
      rmSync(first);
      await expect(restore(backup)).rejects.toThrow("it is missing");
      writeFileSync(first, whole);
      truncateSync(second, 1000);
      await expect(restore(backup)).rejects.toThrow("SHA-256");
      writeFileSync(second, readFileSync(third));
      await expect(restore(backup)).rejects.toThrow("SHA-256");
      expect(existsSync(target)).toBe(false);
    });

    test("that are damaged fail the backup", async () => {
      const node = await used();
      const [first = "", second = ""] = node.names.map((name) => join(path, "values", name));
      const swapped = readFileSync(first);
      writeFileSync(first, readFileSync(second));
      writeFileSync(second, swapped);
      await expect(backedUp(node)).rejects.toThrow("2 faults");
      rmSync(join(path, "backups"), { recursive: true });
      rmSync(first);
      await expect(backedUp(node)).rejects.toThrow("is missing");
      close(node);
    });

    test("for which a backup has no space leave nothing behind", async () => {
      const share = (): Promise<void> => Promise.reject(new Error("no room"));
      const node = await used({ ...files, share });
      await expect(backedUp(node)).rejects.toThrow("another disk");
      expect(readdirSync(join(path, "backups"))).toEqual([]);
      close(node);
    });
  },
);
