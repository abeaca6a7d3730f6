import { expect, test } from "bun:test";
import { closeSync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import { DatabaseReader } from "../../../runtimes/sqlite/database-reader.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";

const PAGE_BYTES = 4096;
const LOCK_PAGE = 2 ** 30 / PAGE_BYTES;

test("a run of pages reads as its single pages do, also around the lock page and the end", () => {
  const directory = temporaryDirectory();
  const path = join(directory.path, "sparse.db");
  const file = openSync(path, "w");
  for (let page = LOCK_PAGE - 3; page <= LOCK_PAGE + 3; page++) {
    const content = new Uint8Array(PAGE_BYTES).fill(page - LOCK_PAGE + 10);
    writeSync(file, content, 0, PAGE_BYTES, page * PAGE_BYTES);
  }
  closeSync(file);
  const reader = new DatabaseReader(path, PAGE_BYTES);
  try {
    for (let first = LOCK_PAGE - 3; first <= LOCK_PAGE + 3; first++) {
      const run = new Uint8Array(3 * PAGE_BYTES);
      reader.readRun(first, run);
      const singles = [0, 1, 2].map((offset) => reader.readPage(first + offset));
      expect(Buffer.concat(singles).equals(run)).toBe(true);
    }
  } finally {
    reader.close();
    directory.remove();
  }
});
