import { expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { coreWaitMs } from "../../../runtimes/system/core-wait.ts";

test.each([
  ["803065000 135500000 2\n", 135.5],
  ["", null],
  ["version 17\n", null],
])("the statistics %j give a wait of %p ms", (text, waitedMs) => {
  expect(coreWaitMs(() => text)).toBe(waitedMs);
});

test("statistics that cannot be read tell nothing", () => {
  const fail = (): string => {
    throw new Error("EMFILE");
  };
  expect(coreWaitMs(fail)).toBeNull();
});

test("the runtime reads the statistics wherever the kernel keeps them", () => {
  expect(coreWaitMs() !== null).toBe(existsSync("/proc/self/schedstat"));
});
