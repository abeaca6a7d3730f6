/**
 * SIGHUP comes from a closed terminal or from log rotation. It used to kill a node, which systemd treats as a clean
 * exit.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { freeDevPort, gyreCommand, isAlive, RUNTIMES } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { until } from "../support/harness/requests.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const directory = mkdtempSync(join(tmpdir(), "gyre-hangup-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

// Regression: the signal killed the node with its database open.
test.each(RUNTIMES)("SIGTERM during warm-up on %s stops the node cleanly", async (runtime) => {
  const [port = 0, peerPort = 0] = await freePorts(2);
  const node = new ServeNode(runtime, `http://127.0.0.1:${port}`, gyreCommand(runtime), [
    ...["--data", join(directory, `warm-${runtime}`), "--listen", `127.0.0.1:${port}`],
    ...["--peer-listen", `127.0.0.1:${peerPort}`, "--warm-up-ms", "60000"],
  ]);
  await until("the warm-up", () => node.output.includes("warming-up") || undefined);
  expect(await node.stop()).toBe(0);
  await node.ended;
  expect(Number(/"warmed-up","requests":(\d+)/.exec(node.output)?.[1])).toBeLessThan(20_000);
});

describe.each(RUNTIMES)("a hangup on %s", (runtime) => {
  test("is logged and ignored by gyre serve", async () => {
    const [port = 0, peerPort = 0] = await freePorts(2);
    const url = `http://127.0.0.1:${port}`;
    const node = new ServeNode(runtime, url, gyreCommand(runtime), [
      ...["--data", join(directory, runtime), "--listen", `127.0.0.1:${port}`],
      ...["--peer-listen", `127.0.0.1:${peerPort}`, "--log-format", "json"],
    ]);
    try {
      await node.ready(60_000);
      node.signal("SIGHUP");
      while (!node.output.includes('"hangup-ignored"') && !node.hasEnded) {
        await new Promise((wake) => setTimeout(wake, 10));
      }
      expect((await fetch(`${url}/readyz`)).status).toBe(200);
    } finally {
      expect(await node.stop()).toBe(0);
    }
  });

  test("stops gyre dev and its nodes cleanly", async () => {
    const [command, ...prefix] = gyreCommand(runtime);
    const port = await freeDevPort(1);
    const data = join(directory, `${runtime}-dev`);
    const dev = spawn(
      command,
      [...prefix, "dev", "--nodes", "1", "--port", String(port), "--data", data],
      { stdio: ["ignore", "pipe", "ignore"] },
    );
    const exited = once(dev, "exit");
    let pid = 0;
    for await (const line of createInterface({ input: dev.stdout })) {
      pid = Number(/^node=1 .* pid=(\d+) ready$/.exec(line)?.[1] ?? pid);
      // Twice, as a shell and the kernel may both send it.
      if (line === "cluster ready") for (let i = 0; i < 2; i++) dev.kill("SIGHUP");
    }
    expect(await exited).toEqual([0, null]);
    expect(pid).toBeGreaterThan(0);
    expect(isAlive(pid)).toBe(false);
  });
});

// Regression: killing `npx gyre dev`, as test runners do, left six nodes running.
test("gyre dev stops when the shell that npx started it with exits", async () => {
  const port = await freeDevPort(1);
  const data = join(directory, "npx");
  const words = [...gyreCommand("node"), "dev", "--nodes", "1", "--port", String(port)];
  const shell = spawn("sh", ["-c", '"$@"; exit', "sh", ...words, "--data", data], {
    stdio: ["ignore", "pipe", "ignore"],
    env: { ...process.env, npm_lifecycle_event: "npx", npm_lifecycle_script: "'gyre'" },
  });
  let pid = 0;
  // The loop ends when every process that shares this stdout has exited.
  for await (const line of createInterface({ input: shell.stdout })) {
    pid = Number(/^node=1 .* pid=(\d+) ready$/.exec(line)?.[1] ?? pid);
    if (line === "cluster ready") shell.kill("SIGTERM");
  }
  expect(pid).toBeGreaterThan(0);
  expect(isAlive(pid)).toBe(false);
});
