import { expect, test } from "bun:test";
import { backupAgeMaxMs } from "../../../../src/core/base/backup-age.ts";

const MINUTE_MS = 60_000;

test("a backup is overdue after three intervals, but at most two hours after it was due", () => {
  const minutes = [15, 60, 61, 1_440].map((each) => backupAgeMaxMs(each * MINUTE_MS) / MINUTE_MS);
  expect(minutes).toEqual([45, 180, 181, 1_560]);
  expect(backupAgeMaxMs(null)).toBe(26 * 60 * MINUTE_MS);
});
