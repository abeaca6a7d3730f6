import { expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { freeSpaceAt, spaceOf } from "../../../runtimes/system/disk-size.ts";
import { lackOfSpace } from "../../../runtimes/system/free-space.ts";

test("the disk of a directory reports its size on this runtime", () => {
  expect(freeSpaceAt(tmpdir()).bytes).toBeGreaterThan(1024 ** 2);
});

test.skipIf(!existsSync("/dev/shm"))("a disk with a limit on inodes reports them", () => {
  const { inodes = 0, freeInodes = 0 } = freeSpaceAt("/dev/shm");
  expect([freeInodes > 0, freeInodes < inodes]).toEqual([true, true]);
});

test("an exhausted quota is a lack of space, although libuv has no name for it", () => {
  const { EDQUOT, ENOSPC, EIO } = constants.errno;
  expect([EDQUOT, ENOSPC, EIO].map((errno) => lackOfSpace({ errno: -errno }))).toEqual([
    ...[expect.stringContaining("quota"), expect.stringContaining("inodes"), undefined],
  ]);
});

test("blocks are counted in fragments, where the best transfer size is larger, as on virtiofs", () => {
  const counts = { blocks: 10, bavail: 4, files: 0, ffree: 0 };
  const space = { bytes: 40_960, freeBytes: 16_384 };
  expect(spaceOf({ ...counts, bsize: 2 ** 20, frsize: 4_096 })).toEqual(space);
  expect(spaceOf({ ...counts, bsize: 4_096 })).toEqual(space);
});

test("a missing directory has a disk of unknown size", () => {
  expect(freeSpaceAt("/nowhere/at/all")).toEqual({ bytes: 0, freeBytes: 0 });
});
