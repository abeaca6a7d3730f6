import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join, resolve } from "node:path";

const ROOT = resolve(import.meta.dirname, "../../..");

test("the scripts of the worker threads are built from the current source", () => {
  const { status, stderr } = spawnSync(
    join(ROOT, "node_modules/.bin/node"),
    ["scripts/build/threads.ts", "--check"],
    { cwd: ROOT, encoding: "utf8" },
  );
  expect([stderr, status]).toEqual(["", 0]);
});
