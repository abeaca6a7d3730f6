import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Flush } from "../../runtimes/sqlite/flush.ts";
import { until } from "../harness/requests.ts";
import { temporaryDirectory } from "../support/sqlite-drivers.ts";

test("the last slice of a copy waits until the others are on the disk, and no other one does", async () => {
  const temporary = temporaryDirectory();
  const path = join(temporary.path, "copy");
  writeFileSync(path, "copied");
  const flush = await Flush.open(path);
  const totalPages = 100_000;
  const between = (remainingPages: number) => flush.between({ totalPages, remainingPages });
  expect(between(totalPages)).toBeGreaterThan(0);
  expect(between(totalPages / 2)).toBeGreaterThan(0);
  expect(between(50)).toBe(0);
  await until("the sync to end", () => (between(50) > 0 ? true : undefined));
  await flush.close();
  temporary.remove();
});

test("a copy of one slice waits for nothing", async () => {
  const temporary = temporaryDirectory();
  const path = join(temporary.path, "copy");
  writeFileSync(path, "");
  const flush = await Flush.open(path);
  expect(flush.between({ totalPages: 50, remainingPages: 50 })).toBeGreaterThan(0);
  await flush.close();
  temporary.remove();
});
