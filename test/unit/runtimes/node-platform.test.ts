import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { platformOf } from "../../../runtimes/startup/node-platform.ts";

const NODE = { peerUrl: "http://10.0.0.1:7071", durability: "power" } as const;
const BOOT_ID = "/proc/sys/kernel/random/boot_id";
const ID = "0f3c9a1e-77b2-4c55-9d10-aa52c3e1b7f4";
const linuxWith = (files: Record<string, string>) => ({
  platform: "linux",
  versions: { bun: "1" },
  read: (path: string) => files[path] ?? "",
});
const LINUX = linuxWith({ [BOOT_ID]: `${ID}\n` });
const MAC = { ...LINUX, platform: "darwin", read: () => "" };

test("the host is the given name, or else the running kernel, except on loopback", () => {
  expect(platformOf(NODE, LINUX)).toEqual({ host: "boot-0f3c9a1e77b2" });
  for (const peerUrl of ["http://127.0.0.1:7071", "http://[::1]:7071", "http://localhost:7071"]) {
    expect(platformOf({ ...NODE, peerUrl }, LINUX)).toEqual({});
    expect(platformOf({ ...NODE, peerUrl, host: "w1" }, LINUX)).toEqual({ host: "w1" });
  }
});

test("a mistyped peer address is left to the listener, whose error names it", () => {
  expect(() => platformOf({ ...NODE, peerUrl: "http://10.0.0.300:7071" }, LINUX)).not.toThrow();
});

test("only Bun on macOS falls short of the durability that was asked for", () => {
  expect(platformOf(NODE, MAC)).toEqual({ lacksFullFsync: true });
  expect(platformOf({ ...NODE, durability: "process" }, MAC)).toEqual({});
  expect(platformOf(NODE, { ...MAC, versions: {} })).toEqual({});
});

const ROOT_MOUNT = "20 1 8:1 / / ro - ext4 /dev/sda1 rw\n";
const privateTmp = (id: string): string =>
  `${ROOT_MOUNT}30 20 8:1 /tmp/systemd-private-${id.replaceAll("-", "")}-gyre.service-x7GhQ2/tmp /tmp rw - ext4 /dev/sda1 rw\n`;
const hostWith = (files: Record<string, string>) => platformOf(NODE, linuxWith(files)).host;

test("the unit shows the boot id, and a node finds the same one under an older unit that hides it", () => {
  const unit = readFileSync(new URL("../../../deploy/gyre.service", import.meta.url), "utf8");
  expect(unit).not.toMatch(/^ProcSubset=pid/m);
  expect(hostWith({ "/proc/self/mountinfo": privateTmp(ID) })).toBe("boot-0f3c9a1e77b2");
  expect(hostWith({ "/proc/self/mountinfo": ROOT_MOUNT })).toBeUndefined();
});

test("the boot id of a system container is reported as such, but not that of Podman's host", () => {
  const covered = `${ROOT_MOUNT}40 21 0:9 /.lxc-boot-id ${BOOT_ID} ro - tmpfs none rw\n`;
  const manager = "/run/systemd/container";
  expect([
    hostWith({ [BOOT_ID]: ID, "/proc/self/mountinfo": covered }),
    hostWith({ "/proc/self/mountinfo": privateTmp(ID), [manager]: "systemd-nspawn\n" }),
    hostWith({ [BOOT_ID]: ID, [manager]: "podman\n" }),
  ]).toEqual(["container-0f3c9a1e77b2", "container-0f3c9a1e77b2", "boot-0f3c9a1e77b2"]);
});
