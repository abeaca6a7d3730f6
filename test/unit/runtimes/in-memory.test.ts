import { expect, onTestFinished, test } from "bun:test";
import { fileURLToPath } from "node:url";
import { startChild } from "../../support/child.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";

test("nodes in memory leave nothing behind, and a forgotten test store lets the process exit", async () => {
  const directory = temporaryDirectory();
  const script = fileURLToPath(new URL("in-memory-child.ts", import.meta.url));
  const child = startChild(script, [directory.path]);
  onTestFinished(() => {
    child.process.kill();
    directory.remove();
  });
  expect(JSON.parse(await child.line())).toEqual({
    memory: [0, 0, 0],
    // Its cancelled source once ended the body normally, and the node stored the part.
    upload: "missing",
    store: "seen",
    files: [[], [":memory:"]],
    // An existing directory of that name still opens.
    directory: [0, 1_000_000],
    warnings: ["memory-is-a-directory", "memory-is-a-directory"],
  });
  expect(await child.ended).toBe(0);
});
