import { expect, test } from "bun:test";
import { DiskFullError } from "../../../src/env/disk.ts";
import { SqliteError } from "../../../src/env/sqlite.ts";
import { isDataFault } from "../../../src/offline/open-data.ts";
import { DataDirectoryError } from "../../../src/storage/directory/data-directory-error.ts";

test("a start has failed for its own data also if the database fails after it was opened", () => {
  const errors = [
    new DataDirectoryError("Cannot open database"),
    new SqliteError("corrupt", "database disk image is malformed"),
    new DiskFullError("The disk is full"),
    new Error("Cannot listen"),
  ];
  expect(errors.map(isDataFault)).toEqual([true, true, true, false]);
});
