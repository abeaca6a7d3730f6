import { expect, test } from "bun:test";
import { restoreLines } from "../../../src/cli/operate/status.ts";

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
