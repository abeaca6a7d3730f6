import type { SqliteDriver } from "../../src/env/sqlite.ts";
import type { Platform } from "../../src/program/platform/platform.ts";
import { keepingOwner, OFFLINE_PATHS } from "../system/directory-owner.ts";
import { systemClock } from "../system/system-clock.ts";
import { createSystemFiles } from "../system/system-files.ts";
import { createSystemHasher } from "../system/system-hasher.ts";

/** The system access that verify, backup and restore need. */
export async function createDataWorld(
  driver: SqliteDriver,
  directory?: string,
): ReturnType<Platform["openDataWorld"]> {
  const access = { files: createSystemFiles(driver), driver };
  return {
    ...(directory === undefined ? access : keepingOwner(access, directory, OFFLINE_PATHS)),
    hasher: await createSystemHasher(),
    clock: systemClock,
  };
}
