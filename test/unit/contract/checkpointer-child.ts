/**
 * Opens the database at its first argument with a checkpoint thread, which checkpoints once. It then commits again,
 * prints "before", and ends in the way that the second argument names. The third is the index of the driver.
 */
import { closeSync, openSync } from "node:fs";
import process from "node:process";
import { endAbruptly, exitWithoutWrites } from "../../../runtimes/system/exit.ts";
import type { SqliteDriver } from "../../../src/env/sqlite.ts";
import { checkpoint, openShared, startThread } from "../../support/shared-database.ts";
import { sqliteDrivers } from "../../support/sqlite-drivers.ts";

const [, , path = "", way, index] = process.argv;
const driver = (await sqliteDrivers({ ownsProcess: true }))[Number(index)] as SqliteDriver;
const { database, checkpointer } = openShared(driver, path);
await startThread(checkpointer);
database.exec("INSERT INTO notes VALUES ('copied')");
if (way === "out of descriptors") {
  const descriptors = takeAllDescriptors();
  const error = await checkpoint(checkpointer);
  for (const descriptor of descriptors) closeSync(descriptor);
  if (error !== null) throw error;
}
await checkpoint(checkpointer);
database.exec("INSERT INTO notes VALUES ('only in the log')");

process.stdout.write("before\n", () => {
  if (way === "exit") exitWithoutWrites(3);
  if (way !== "fail-stop") return;
  // What the kernel does for process 1.
  process.kill = () => true;
  endAbruptly(null);
});

function takeAllDescriptors(): number[] {
  const descriptors: number[] = [];
  try {
    for (;;) descriptors.push(openSync("/dev/null", "r"));
  } catch {
    return descriptors;
  }
}
