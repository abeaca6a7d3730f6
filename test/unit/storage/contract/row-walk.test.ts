import { expect, test } from "bun:test";
import { WalkCursor } from "../../../../src/storage/contract/row-walk.ts";
import { SimDisk } from "../../../simulation/sim-disk.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();

test.each([
  ["appends", ["m1", "m2", "m3", "m4"], true],
  ["a new key among old ones", ["m1"], false],
  ["overwrites", ["x", "y", "z"], false],
])("whether a walk is overdue when it meets %s", (_, keys, isOverdue) => {
  const bench = storeOver(hasher, new SimDisk().open());
  for (const key of ["a", "b", "x", "y", "z"]) bench.write(key, "old");
  const { walk } = bench.store;
  let wasOverdue = false;
  walk.scheduler.noteBehind = () => {
    wasOverdue = true;
  };
  const visitor = { work: () => "space" as const, visit: () => undefined };
  const cursor = new WalkCursor({ ...walk, cursors: [] }, "test", visitor);
  cursor.scan(2);
  for (const key of keys) bench.write(key, "new");
  while (!cursor.isDone) cursor.scan(2);
  expect(wasOverdue).toBe(isOverdue);
});
