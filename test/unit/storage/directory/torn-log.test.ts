/** A commit torn by a power cut stays in the log until it is overwritten. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { UNSYNCED_COMMITS_MAX } from "../../../../src/core/base/limits.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { systemDriver, temporaryDirectory } from "../../../support/sqlite-drivers.ts";
import { storeOver } from "../../../support/store-bench.ts";

const HEADER_BYTES = 32;
const FRAME_BYTES = 24 + 4096;
const FILES = ["gyre.db", "gyre.db-wal", "identity.json", "identity.copy.json"];
const driver = await systemDriver();
const hasher = await createTestHasher();

/** A run that ends before its last `commits` are synced: all their frames have reached the disk but the first. */
function runUntilCut(path: string, bytesOnTheWay: number, commits = 1): void {
  const file = (name: string): string => join(path, name);
  const directory = openTestDirectory(driver, path);
  const { store, clock, write } = storeOver(hasher, directory.disk);
  write("a", "acknowledged");
  clock.endTurn();
  const log = readFileSync(file("gyre.db-wal"));
  const mark = readFileSync(file("high-water"));
  for (let i = 0; i < commits; i++) {
    write("b", "x".repeat(bytesOnTheWay));
    clock.endTurn();
  }
  const left = FILES.map((name) => readFileSync(file(name)));
  const torn = left[1] as Buffer;
  const frame = (of: Buffer, at: number): Buffer => of.subarray(at, at + FRAME_BYTES);
  let at = HEADER_BYTES;
  while (at < log.length && frame(torn, at).equals(frame(log, at))) at += FRAME_BYTES;
  frame(torn, at).fill(0);
  log.copy(torn, at, at, at + FRAME_BYTES);
  store.close();
  directory.close();
  for (const [i, name] of FILES.entries()) writeFileSync(file(name), left[i] as Buffer);
  writeFileSync(file("high-water"), mark);
}

test("power cuts in the middle of one or of several commits are no damage: the node continues as it was", () => {
  const temporary = temporaryDirectory();
  const path = join(temporary.path, "data");
  runUntilCut(path, 100_000);
  runUntilCut(path, 5_000);
  runUntilCut(path, 20_000, UNSYNCED_COMMITS_MAX);
  runUntilCut(path, 100, UNSYNCED_COMMITS_MAX);
  const directory = openTestDirectory(driver, path);
  expect(directory.logger.lines).toEqual([]);
  expect(directory.forgotten).toBe(false);
  expect(storeOver(hasher, directory.disk).values("a")).toEqual(["acknowledged"]);
  directory.close();
  temporary.remove();
});
