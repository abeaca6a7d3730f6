import { beforeEach, expect, test } from "bun:test";
import { formatTimeLeft } from "../../../../src/program/text/duration.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;

beforeEach(async () => {
  platform = createFakePlatform();
  platform.servers.set(ORIGIN, serverOf(await createHttpWorld()));
  await platform.run("put", "a\tb", "hello");
  await platform.run("put", "photo", "x".repeat(1536), "--expires", "2030-01-31T18:00Z");
});

test("list --long gives a pipe the bytes, the expiry and the key, separated by tabs", async () => {
  expect(await platform.run("list", "--long")).toBe(0);
  expect(platform.outText()).toBe('5\tnever\t"a\\tb"\n1536\t2030-01-31T18:00:00Z\tphoto\n');
});

test("list -l gives a terminal columns, with the time that is left", async () => {
  platform.stdoutIsTerminal = true;
  expect(await platform.run("list", "-l")).toBe(0);
  expect(platform.outText().split("\n")).toEqual([
    "    SIZE  EXPIRES               TTL        KEY",
    "     5 B  never                 -          a\\u0009b",
    " 1.5 KiB  2030-01-31T18:00:00Z  1491d 18h  photo",
    "",
  ]);
});

test("list --long prints no heading without keys", async () => {
  platform.stdoutIsTerminal = true;
  expect(await platform.run("list", "--long", "--prefix", "none")).toBe(0);
  expect(platform.outText()).toBe("");
});

test("list --long --values adds the value", async () => {
  expect(await platform.run("list", "--long", "--values", "--limit", "1")).toBe(0);
  expect(platform.outText()).toBe('5\tnever\t"a\\tb"\thello\n');
});

test("list refuses --long with --count", async () => {
  expect(await platform.run("list", "--long", "--count")).toBe(2);
});

test.each([
  [0, "0s"],
  [59_001, "1m"],
  [3_598_000, "59m 58s"],
  [3_930_000, "1h 5m"],
  [86_460_000, "1d"],
])("%d ms that are left read %s", (ms, text) => {
  expect(formatTimeLeft(ms)).toBe(text);
});
