import { expect, test } from "bun:test";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { startThread } from "../../../runtimes/system/start-thread.ts";

test("a thread runs no preload of NODE_OPTIONS", async () => {
  const directory = mkdtempSync(join(tmpdir(), "gyre-preload-"));
  const agent = join(directory, "agent.cjs");
  writeFileSync(agent, "globalThis.hasAgent = true;");
  const before = process.env["NODE_OPTIONS"];
  process.env["NODE_OPTIONS"] = `--require ${agent}`;
  const script = `require("node:worker_threads").parentPort.postMessage("hasAgent" in globalThis)`;
  try {
    const thread = startThread(script, {}, {});
    const [hasAgent] = await once(thread, "message");
    await thread.terminate();
    expect(hasAgent).toBe(false);
  } finally {
    if (before === undefined) delete process.env["NODE_OPTIONS"];
    else process.env["NODE_OPTIONS"] = before;
    rmSync(directory, { recursive: true });
  }
});

test("no thread is started in another way", () => {
  const root = join(import.meta.dirname, "../../../runtimes");
  const starters = readdirSync(root, { recursive: true, encoding: "utf8" }).filter(
    (path) =>
      path.endsWith(".ts") && readFileSync(join(root, path), "utf8").includes("new Worker("),
  );
  expect(starters).toEqual(["system/start-thread.ts"]);
});
