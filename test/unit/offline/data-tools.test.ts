import { afterEach, beforeEach, expect, test } from "bun:test";
import { join } from "node:path";
import { createSystemFiles } from "../../../runtimes/system/system-files.ts";
import { ADDRESS_BOOK } from "../../../src/cluster/members/address-book.ts";
import { restoreData } from "../../../src/offline/data-tools.ts";
import { openTestDirectory } from "../../support/data-directories.ts";
import { createTestHasher } from "../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";
import { storeOver, TurnClock } from "../../support/store-bench.ts";

const drivers = await sqliteDrivers();
const hasher = await createTestHasher();
let temporary: TemporaryDirectory;

beforeEach(() => {
  temporary = temporaryDirectory();
});
afterEach(() => temporary.remove());

for (const driver of drivers) {
  // Other nodes' backups recorded a later start of this node, which then considered itself superseded.
  test(`a whole cluster is restored without its address books (${driver.name})`, async () => {
    const used = openTestDirectory(driver, join(temporary.path, "data"));
    const bench = storeOver(hasher, used.disk);
    bench.store.meta.set(ADDRESS_BOOK, new Uint8Array([1]));
    bench.clock.endTurn();
    const { path: backup } = await used.backup("1.2.3", () => true);
    bench.store.close();
    used.close();
    const world = { files: createSystemFiles(driver), driver, hasher, clock: new TurnClock() };
    for (const wholeCluster of [true, false]) {
      const data = join(temporary.path, `restored-${wholeCluster}`);
      await restoreData(world, { backup, data, wholeCluster });
      const restored = openTestDirectory(driver, data);
      expect(restored.disk.getMeta(ADDRESS_BOOK) === undefined).toBe(wholeCluster);
      restored.close();
    }
  });
}
