/**
 * Measures the duration of an online backup, and the longest event loop stall during it.
 *
 *   npm run bench -- backup [--mebibytes 1024] [--directory DIR]
 *
 * Runs on Node, Bun and Deno; prints one line per figure.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createSystemHasher } from "../runtimes/system/system-hasher.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { openTestDirectory } from "../test/support/data-directories.ts";
import { systemDriver } from "../test/support/sqlite-drivers.ts";
import { storeOver } from "../test/support/store-bench.ts";

const VALUE_BYTES = 64 * 1024;
const ROWS_PER_COMMIT = 64;

const { mebibytes, directory = tmpdir() } = await readCommandLine({
  name: "npm run bench -- backup",
  description: "Duration of a backup, and the longest stall during it",
  options: {
    mebibytes: { type: "count", default: 1024, description: "Size of the database" },
    directory: { type: "text", hint: "DIR", description: "A directory on the disk to measure" },
  },
});
const driver = await systemDriver();
const path = mkdtempSync(join(directory, "gyre-bench-"));
const opened = openTestDirectory(driver, path);
const { store, clock, write } = storeOver(await createSystemHasher(), opened.disk);
const rows = (mebibytes * 1024 * 1024) / VALUE_BYTES;
for (let row = 0; row < rows; row++) {
  write(`key-${row}`, String(row).padEnd(VALUE_BYTES));
  if (row % ROWS_PER_COMMIT === 0) clock.endTurn();
}
clock.endTurn();

let isMade = false;
let worst = { ms: 0, atMs: 0 };
const begunAt = performance.now();
let turnAt = begunAt;
const watch = (): void => {
  const now = performance.now();
  if (now - turnAt > worst.ms) worst = { ms: now - turnAt, atMs: turnAt - begunAt };
  turnAt = now;
  if (!isMade) setImmediate(watch);
};
setImmediate(watch);
await opened.backup("bench", () => store.commitNow());
isMade = true;
const totalMs = performance.now() - begunAt;
console.log(`driver            ${driver.name}`);
console.log(`backup, ${mebibytes} MiB  ${totalMs.toFixed(0)} ms`);
console.log(`longest stall     ${worst.ms.toFixed(0)} ms, after ${worst.atMs.toFixed(0)} ms`);
store.close();
opened.close();
rmSync(path, { recursive: true, force: true });
