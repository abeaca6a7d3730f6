import { expect, test } from "bun:test";
import { platformOf } from "../../runtimes/startup/node-platform.ts";

const NODE = { peerUrl: "http://10.0.0.1:7071", durability: "power" } as const;
const LINUX = {
  platform: "linux",
  versions: { bun: "1" },
  read: () => "0f3c9a1e-77b2-4c55-9d10-aa52c3e1b7f4\n",
};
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
