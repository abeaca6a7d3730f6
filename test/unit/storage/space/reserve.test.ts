import { afterEach, beforeEach, expect, test } from "bun:test";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { createSystemRandom } from "../../../../runtimes/system/system-random.ts";
import type { Files } from "../../../../src/env/files.ts";
import { Reserve, reserveBytesOf } from "../../../../src/storage/space/reserve.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";

const MIB = 2 ** 20;
const random = createSystemRandom();
const files = createSystemFiles(await systemDriver());
let directory: TemporaryDirectory;

beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => directory.remove());

function reserveOver(used: Files, bytes: number): Reserve {
  return new Reserve(used, random, `${directory.path}/reserve`, bytes);
}

/** Limits the disk to this many more bytes. */
function smallDisk(spaceBytes: number): Files {
  let left = spaceBytes;
  return {
    ...files,
    append: (path, bytes) => {
      files.append(path, bytes.subarray(0, left));
      const isFull = bytes.length > left;
      left = Math.max(0, left - bytes.length);
      if (isFull) throw new Error("ENOSPC");
    },
  };
}

test("a large disk gives sixteen MiB, a small one a sixteenth", () => {
  expect(reserveBytesOf(2 ** 40)).toBe(16 * MIB);
  expect(reserveBytesOf(32 * MIB)).toBe(2 * MIB);
  expect(reserveBytesOf(0)).toBe(16 * MIB);
});

test("it grows in slices, is found again by the next start, and is given up whole", () => {
  const first = reserveOver(files, 2.5 * MIB);
  for (let slice = 0; slice < 3; slice++) {
    expect(first.isWhole).toBe(false);
    expect(first.grow()).toBe(true);
  }
  expect(files.sizeBytes(`${directory.path}/reserve`)).toBe(2.5 * MIB);
  const next = reserveOver(files, 2.5 * MIB);
  expect(next.isWhole).toBe(true);
  expect([next.giveUp(), next.giveUp()]).toEqual([true, false]);
  expect(files.exists(`${directory.path}/reserve`)).toBe(false);
});

test("on a full disk it keeps the part that it has got, and can give that", () => {
  const reserve = reserveOver(smallDisk(1.5 * MIB), 4 * MIB);
  expect([reserve.grow(), reserve.grow(), reserve.grow()]).toEqual([true, false, false]);
  expect(reserve.isWhole).toBe(false);
  expect(reserve.giveUp()).toBe(true);
});

test("it grows without an fsync, but free space counts only once it is synced", () => {
  const sync = (): never => {
    throw new Error("ENOSPC");
  };
  const reserve = reserveOver({ ...files, sync }, MIB);
  expect([reserve.grow(), reserve.hasSpaceBeside()]).toEqual([true, false]);
});

test("a start gives it up only where the disk has no space for its own small files", () => {
  reserveOver(files, MIB).grow();
  reserveOver(files, MIB).releaseForStart();
  expect(files.list(directory.path)).toEqual(["reserve"]);
  reserveOver(smallDisk(1_000), MIB).releaseForStart();
  expect(files.list(directory.path)).toEqual([]);
});

test("the members of a machine share one reserve, and together take no more of a small disk", () => {
  expect(4 * reserveBytesOf(2 ** 40, 4)).toBe(reserveBytesOf(2 ** 40));
  expect(16 * reserveBytesOf(2 ** 26, 16)).toBe(reserveBytesOf(2 ** 26));
});
