/** For each path on its input, prints whether another process has locked that database. */
import process from "node:process";
import { createInterface } from "node:readline";
import { isDatabaseOpen } from "../../../runtimes/system/file-lock.ts";
import { systemDriver } from "../../support/sqlite-drivers.ts";

const driver = await systemDriver();
for await (const path of createInterface({ input: process.stdin })) {
  process.stdout.write(isDatabaseOpen(driver, path) ? "locked\n" : "free\n");
}
