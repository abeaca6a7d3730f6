import type { SqliteDriver } from "../../src/env/sqlite.ts";
import type { Platform } from "../../src/program/platform/platform.ts";
import { systemClock } from "../system/system-clock.ts";
import { createSystemFiles } from "../system/system-files.ts";
import { createSystemHasher } from "../system/system-hasher.ts";

/** The system access that verify, backup and restore need. */
export async function createDataWorld(driver: SqliteDriver): ReturnType<Platform["openDataWorld"]> {
  return {
    files: createSystemFiles(driver),
    driver,
    hasher: await createSystemHasher(),
    clock: systemClock,
  };
}
