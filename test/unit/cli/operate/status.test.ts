import { expect, test } from "bun:test";
import { reapingLines, restoreLines } from "../../../../src/cli/operate/status.ts";

const NORMAL = {
  state: "complete",
  waitsFor: [],
  gaps: { count: 0, partitions: {} },
  namespaces: [],
} as const;

test("status says nothing of a restore in normal operation", () => {
  expect(restoreLines(NORMAL)).toEqual([]);
});

test("status names the member that a restored cluster waits for, and the way out", () => {
  const text = restoreLines({ ...NORMAL, state: "checking", waitsFor: ["ab".repeat(16)] }).join();
  expect(text).toContain("abababab");
  expect(text).toContain("gyre cluster force");
});

test("status names the shards and namespaces of a gap, and the way out", () => {
  const gaps = { count: 3, partitions: { default: "4-5,12" } };
  const text = restoreLines({ ...NORMAL, gaps, namespaces: ["shop"] }).join();
  for (const part of ["3 shards", "default/4-5,12", "shop", "gyre cluster accept-gaps"]) {
    expect(text).toContain(part);
  }
});

const AWAY = "cd".repeat(16);
const reapingText = (reason: string): string => {
  const postponed = { by: AWAY, sinceMs: 0, reason };
  const view = { postponed, restoredRows: 0, quarantinedRows: 0 };
  return reapingLines(view).join();
};

test("status says what reaping is, and which node it waits for", () => {
  expect(reapingText("down")).toBe(
    "Reaping of deleted and expired keys has waited for node cdcdcdcd (down) since 1970-01-01T00:00:00Z",
  );
  expect(reapingText("timeout")).toContain("cdcdcdcd (timeout)");
});
