import { expect, test } from "bun:test";
import { SeenKeys } from "../../../../src/backup/points/seen-keys.ts";
import type { BackupEntry } from "../../../../src/core/records/backup-entry.ts";
import { systemDriver } from "../../../support/sqlite-drivers.ts";

const entryOf = (index: number): BackupEntry => ({ namespace: 1, key: `k${index}`, siblings: [] });

test("a large part is added in small transactions, and each key keeps its first age", async () => {
  const database = (await systemDriver()).open(":memory:");
  const seen = new SeenKeys(database, "keys", () => Promise.resolve());
  seen.add([{ entry: entryOf(2_000) }], 0);
  const exec = database.exec.bind(database);
  const committed: unknown[] = [];
  database.exec = (sql) => {
    exec(sql);
    if (sql === "COMMIT")
      committed.push(database.prepare("SELECT count(*) n FROM seen").get()?.["n"]);
  };
  const part = Array.from({ length: 4_001 }, (_, index) => ({ entry: entryOf(index) }));
  seen.add(part, 1);
  expect(committed).toEqual([2_001, 4_000, 4_001]);
  const ages = [1_999, 2_000, 4_000, 4_001].map((index) => seen.ageOf(entryOf(index)));
  expect(ages).toEqual([1, 0, 1, undefined]);
  await seen.remove();
});
