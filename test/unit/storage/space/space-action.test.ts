import { expect, test } from "bun:test";
import {
  LONG_LIST_PAGES,
  nextSpaceAction,
  type SpaceAction,
  type SpaceState,
} from "../../../../src/storage/space/space-action.ts";

/** A sound file of which a quarter is free, on a disk with space. */
const USUAL: SpaceState = {
  filePages: 65_536,
  freePages: 16_384,
  hasPointerMap: true,
  isPointerMapDamaged: false,
  isUrgent: false,
  isCopyUnderWay: false,
  isCopyRefused: false,
  keptPages: 0,
  settledMs: 60_000,
  isReleasing: false,
};
const LONG = { filePages: 4 * LONG_LIST_PAGES, freePages: LONG_LIST_PAGES + 1 };

function action(...changes: Partial<SpaceState>[]): SpaceAction {
  return nextSpaceAction(Object.assign({}, USUAL, ...changes));
}

test.each([false, true])("a copy is finished although no page is free (%p)", (isReleasing) => {
  expect(action({ isCopyUnderWay: true, freePages: 0, isReleasing })).toEqual({
    kind: "copy",
    reason: "under-way",
    isReleasing,
  });
});

test("a damaged pointer map is rebuilt by a copy although no page is free", () => {
  expect(action({ isPointerMapDamaged: true, freePages: 0 })).toEqual({
    kind: "copy",
    reason: "damaged-pointer-map",
    isReleasing: false,
  });
});

test("a file with a damaged pointer map that cannot be copied is treated like any other", () => {
  expect(action({ isPointerMapDamaged: true, isCopyRefused: true })).toEqual(action());
});

test.each([
  ["starts at an eighth of a large file", { filePages: 65_536 }, 8_192],
  ["starts at 1,024 pages of a small file", { filePages: 2_000 }, 1_024],
  ["goes on down to a 32nd of a large file", { filePages: 65_536, isReleasing: true }, 2_048],
  ["goes on down to 256 pages of a small file", { filePages: 2_000, isReleasing: true }, 256],
  ["does not count pages that will be needed again", { keptPages: 1_000 }, 9_192],
  ["counts those too on a nearly full disk", { keptPages: 1_000, isUrgent: true }, 8_192],
])("releasing %s", (_claim, state, freePages) => {
  expect(action(state, { freePages }).kind).toBe("shrink");
  expect(action(state, { freePages: freePages - 1 })).toEqual({
    kind: "wait",
    reason: "little-free",
    isReleasing: false,
  });
});

test("a file without a pointer map is copied, if enough of it is free", () => {
  expect(action({ hasPointerMap: false })).toEqual({
    kind: "copy",
    reason: "no-pointer-map",
    isReleasing: true,
  });
  expect(action({ hasPointerMap: false, freePages: 100 }).reason).toBe("little-free");
});

test("a file without a pointer map that cannot be copied stays, even on a nearly full disk", () => {
  expect(action({ hasPointerMap: false, isCopyRefused: true, isUrgent: true })).toEqual({
    kind: "wait",
    reason: "no-pointer-map",
    isReleasing: true,
  });
});

test.each([
  [16_384, 128],
  [LONG_LIST_PAGES, 16],
])("a list of %d pages is released in place, %d at a time", (freePages, pagesMax) => {
  expect(action(LONG, { filePages: 2 * freePages, freePages, settledMs: 0 })).toEqual({
    kind: "shrink",
    reason: "short-list",
    pagesMax,
    isReleasing: true,
  });
});

test("a long list that has grown within a minute waits", () => {
  expect(action(LONG, { settledMs: 59_999, isReleasing: true })).toEqual({
    kind: "wait",
    reason: "list-growing",
    isReleasing: false,
  });
});

test("a long list that has settled is dropped by a copy", () => {
  expect(action(LONG)).toEqual({ kind: "copy", reason: "long-list", isReleasing: false });
});

test("on a nearly full disk a long list need not settle", () => {
  expect(action(LONG, { settledMs: 0, isUrgent: true })).toEqual({
    kind: "copy",
    reason: "long-list",
    isReleasing: true,
  });
});

test("without a copy, a long list is released page by page on a nearly full disk", () => {
  expect(action(LONG, { isCopyRefused: true, isUrgent: true })).toEqual({
    kind: "shrink",
    reason: "last-resort",
    pagesMax: 1,
    isReleasing: true,
  });
});

test("without a copy, a long list is kept on a disk with space", () => {
  expect(action(LONG, { isCopyRefused: true, isReleasing: true })).toEqual({
    kind: "wait",
    reason: "list-kept",
    isReleasing: false,
  });
});
