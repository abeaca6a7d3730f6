import { expect, test } from "bun:test";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { systemDriver, temporaryDirectory } from "../../../support/sqlite-drivers.ts";

const MIB = 1 << 20;

test("large values leave the database space to grow", async () => {
  const temporary = temporaryDirectory();
  let freeBytes = 17 * MIB;
  const space = () => ({ bytes: 4096 * MIB, freeBytes });
  const driver = await systemDriver();
  const directory = openTestDirectory(driver, temporary.path, "power", undefined, space);
  const file = await directory.values.create("a".repeat(24));
  await file.append(new Uint8Array(1));
  freeBytes = 15 * MIB;
  await expect(file.append(new Uint8Array(1))).rejects.toThrow(DiskFullError);
  await file.abandon();
  directory.close();
  temporary.remove();
});
