import { expect, test } from "bun:test";
import { isFdatasyncDurable } from "../../../runtimes/system/synced-file.ts";

test("on macOS only Node is trusted to flush the disk's own cache", () => {
  const runtimes = [{ node: "24" }, { node: "24", bun: "1" }, { node: "24", deno: "2" }];
  const on = (platform: string): boolean[] =>
    runtimes.map((versions) => isFdatasyncDurable(platform, versions));
  expect(on("darwin")).toEqual([true, false, false]);
  expect(on("linux")).toEqual([true, true, true]);
});
