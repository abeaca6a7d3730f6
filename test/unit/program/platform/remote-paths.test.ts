import { expect, test } from "bun:test";
import { checkPath } from "../../../../src/program/platform/paths.ts";
import { createFakePlatform } from "../../../support/cli-platform.ts";

test.each([
  "backup@vault.invalid:/srv/gyre",
  "backup@vault:monday",
  "vault:/srv",
  "vault:~/gyre",
  "vault:",
  "10.0.0.1:/srv",
  "[::1]:/srv",
  "me@c:/srv",
])("%s is refused by the commands that would write there", async (path) => {
  for (const argv of [
    ["backup", "--cluster", path],
    ["backup", "--data", "d", "--to", path],
    ["restore", "b", "--data", path],
    ["export", path],
    ["watch", "--resume", path],
    ["dev", "--data", path],
    ["serve", "--data", path],
  ]) {
    const platform = createFakePlatform();
    expect([argv, await platform.run(...argv)]).toEqual([argv, 2]);
    expect(platform.errText()).toContain("another machine");
    expect(platform.stored.size).toBe(0);
  }
});

test.each(["C:/gyre", "d:\\gyre", "C:", "./vault:/srv", "a/b:/c", "at-10:30", "gyre@10:30/a"])(
  "%s is a local path",
  async (path) => {
    const platform = createFakePlatform();
    await checkPath(platform, "--to", path);
    expect(platform.errText()).toBe("");
  },
);

test("a path below an existing folder of such a name is used, with a warning", async () => {
  const platform = createFakePlatform();
  platform.stored.set("vault:", new Uint8Array(0));
  await checkPath(platform, "--to", "vault:/srv/gyre");
  expect(platform.errText()).toMatch(/^warning:/);
});
