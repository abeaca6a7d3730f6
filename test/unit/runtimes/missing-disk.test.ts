import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { missingDiskOf, refuseNewNodeWithoutDisk } from "../../../runtimes/system/missing-disk.ts";

const root = realpathSync(mkdtempSync(join(tmpdir(), "gyre-disks-")));
afterAll(() => rmSync(root, { recursive: true }));
const at = (name: string): string => join(root, name);
const files = { mountinfo: at("mountinfo"), fstab: at("fstab"), units: at("units") };

mkdirSync(files.units);
writeFileSync(at("units/nas.mount"), `[Mount]\nWhat=nas:/b\nWhere=${at("nas")}\n`);
writeFileSync(
  files.fstab,
  `/dev/sda1 / ext4 defaults 0 1
/dev/sda2 none swap sw 0 0
# /dev/sdz ${at("old")} ext4 defaults 0 2
/dev/sdb\t${at("absent")}/\text4 nofail 0 2
/dev/sdc ${at("present")} ext4 defaults 0 2
/dev/sdd ${at("present/inner")} ext4 noauto 0 2
/dev/sde ${at("my\\040disk")} ext4 defaults 0 2
/dev/sdf ${at("alias")} ext4 defaults 0 2
`,
);
writeFileSync(
  files.mountinfo,
  ["present", "real"].map((name) => `21 20 8:1 / ${at(name)} rw - ext4 /dev/sdc rw\n`).join(""),
);
symlinkSync("absent/gyre", at("link"));
symlinkSync("real", at("alias"));

test.each([
  ["absent", "absent/", "fstab"],
  ["absent/gyre/monday", "absent/", "fstab"],
  ["link/monday", "absent/", "fstab"],
  ["present/inner/a", "present/inner", "fstab"],
  ["my disk/a", "my disk", "fstab"],
  ["nas/a", "nas", "units/nas.mount"],
])("%s lacks the disk at %s, which %s names", (path, point, file) => {
  expect(missingDiskOf(at(path), files)).toEqual({ point: at(point), file: at(file) });
});

test.each(["present/a", "absent-not/a", "old/a", "alias/a"])("%s lacks no disk", (path) => {
  expect(missingDiskOf(at(path), files)).toBeUndefined();
});

test("a new node is refused without its disk, also in an empty directory", () => {
  mkdirSync(at("absent/empty"), { recursive: true });
  for (const path of ["absent/new", "absent/empty"])
    expect(() => refuseNewNodeWithoutDisk(at(path), files)).toThrow(/new node.*expects a disk/);
  expect(() => refuseNewNodeWithoutDisk(at("present/new"), files)).not.toThrow();
});

test.each(["identity.json", "gyre.db"])("a node that has its %s starts without it", (name) => {
  mkdirSync(at(`absent/with-${name}`), { recursive: true });
  writeFileSync(at(`absent/with-${name}/${name}`), "");
  expect(() => refuseNewNodeWithoutDisk(at(`absent/with-${name}`), files)).not.toThrow();
});

test("nothing is missing where the mounts are unknown", () => {
  expect(missingDiskOf(at("absent"), { ...files, mountinfo: at("none") })).toBeUndefined();
});
