/**
 * Opens a data directory and writes batches of 64 keys until it is killed, printing each batch's number once it is
 * durable. With `hold` it only opens the directory, drops all references to it, and waits.
 */
import process from "node:process";
import { setImmediate as nextTurn } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { systemClock } from "../../../runtimes/system/system-clock.ts";
import { openTestDirectory } from "../../support/data-directories.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { systemDriver } from "../../support/sqlite-drivers.ts";
import { storeOver } from "../../support/store-bench.ts";

const [path = "", mode = "write", first = "0"] = process.argv.slice(2);
const driver = await systemDriver();

/** Every object that nobody holds any more. */
async function collectGarbage(): Promise<void> {
  const { Bun: bun } = globalThis as { Bun?: { gc(isSynchronous: boolean): void } };
  if (bun === undefined) setFlagsFromString("--expose-gc");
  const collect = bun === undefined ? runInNewContext("gc") : () => bun.gc(true);
  for (let round = 0; round < 3; round++) {
    collect();
    // Finalizers run in a turn of their own.
    await nextTurn();
  }
}

if (mode === "hold") {
  openTestDirectory(driver, path);
  await collectGarbage();
  process.stdout.write("open\n");
  setInterval(() => undefined, 1000);
} else {
  const directory = openTestDirectory(driver, path);
  const bench = storeOver(await createTestHasher(), directory.disk, { clock: systemClock });
  for (let turn = Number(first); ; turn++) {
    let sequence = 0;
    for (let i = 0; i < 64; i++) sequence = bench.write(`key-${i}`, `turn ${turn}`);
    await bench.store.whenDurable(sequence);
    process.stdout.write(`${turn}\n`);
  }
}
