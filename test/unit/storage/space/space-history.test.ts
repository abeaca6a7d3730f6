import { expect, test } from "bun:test";
import { SpaceHistory } from "../../../../src/storage/space/space-history.ts";

const HOUR_MS = 3_600_000;

/** Each sample is the size of the file, and its free pages. */
function historyOf(...samples: [number, number][]): SpaceHistory {
  const history = new SpaceHistory();
  for (const [filePages, freePages] of samples) history.observe(filePages, freePages, 0);
  return history;
}

/** A file that has shrunk from 1,000 to 100 pages, grown back to 700, and been emptied again. */
const regrown = (): SpaceHistory => historyOf([1_000, 0], [100, 0], [700, 0], [700, 650]);

test("a file that has never shrunk keeps no page", () => {
  expect(historyOf([100, 0], [1_000, 0], [1_000, 900]).keptPages).toBe(0);
});

test("as many pages are kept as the file took back", () => {
  expect(regrown().keptPages).toBe(600);
});

test("growth beyond the former peak is not kept", () => {
  expect(historyOf([1_000, 0], [100, 0], [5_000, 0], [5_000, 4_900]).keptPages).toBe(900);
});

test("pages that were filled and freed between two samples are kept", () => {
  const history = historyOf([1_000, 0], [100, 0]);
  history.observe(700, 600, 1_000 * HOUR_MS);
  expect(history.keptPages).toBe(600);
});

test("kept pages that were released all the same are forgotten", () => {
  const history = regrown();
  history.observe(250, 200, 0);
  expect(history.keptPages).toBe(200);
});

test("pages are kept for eight days after their last use", () => {
  const history = regrown();
  history.observe(700, 650, 8 * 24 * HOUR_MS);
  expect(history.keptPages).toBe(600);
  history.observe(700, 650, (8 * 24 + 1) * HOUR_MS);
  expect(history.keptPages).toBe(0);
});

test("a free list has grown once it is a hundredth longer than at its shortest", () => {
  const history = historyOf([9_000, 2_000], [9_000, 1_000]);
  history.observe(9_000, 1_010, 10);
  expect(history.settledMs(10)).toBe(Number.POSITIVE_INFINITY);
  history.observe(9_000, 1_011, 20);
  history.observe(9_000, 1_020, 30);
  expect(history.settledMs(50)).toBe(30);
});
