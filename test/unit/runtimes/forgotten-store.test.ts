import { expect, onTestFinished, test } from "bun:test";
import { fileURLToPath } from "node:url";
import { startChild } from "../../support/child.ts";

const RESULTS = { waiter: "LockTimeoutError", loss: "LockLostError", watch: "seen" };

test("a test store keeps the process for a lock or a watch that is awaited, but not for a forgotten one", async () => {
  const script = fileURLToPath(new URL("forgotten-store-child.ts", import.meta.url));
  const children = Object.keys(RESULTS).map((name) => startChild(script, [name]));
  onTestFinished(() => {
    for (const child of children) child.process.kill();
  });
  expect(await Promise.all(children.map((child) => child.line()))).toEqual(Object.values(RESULTS));
  expect(await Promise.all(children.map((child) => child.ended))).toEqual([0, 0, 0]);
});
