/** A signal sent only to npm, as a supervisor would send it, must stop `npm start` despite the shell in between. */

import { expect, test } from "bun:test";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { bundleOf } from "../../scripts/build/cached-bundle.ts";
import { freeDevPort, isAlive } from "../support/harness/dev-cluster.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

test("the nodes run the current bundle, and SIGINT to npm leaves no process and no lock", async () => {
  const data = mkdtempSync(join(tmpdir(), "gyre-start-"));
  const port = String(await freeDevPort(2));
  const npm = spawn("npm", ["start", "--", "--nodes", "2", "--port", port, "--data", data], {
    cwd: ROOT,
    stdio: ["ignore", "pipe", "pipe"],
  });
  const exited = once(npm, "close");
  const hints = text(npm.stderr);
  try {
    let out = "";
    for await (const chunk of npm.stdout.setEncoding("utf8")) {
      out += chunk as string;
      if (out.includes("cluster ready")) break;
    }
    const pids = [...out.matchAll(/ pid=(\d+) ready/g)].map((match) => Number(match[1]));
    expect(pids.length).toBe(2);
    for (const pid of pids) {
      const command = execFileSync("ps", ["-ww", "-o", "args=", "-p", String(pid)]);
      expect(String(command)).toContain(bundleOf("node"));
    }
    npm.kill("SIGINT");
    expect((await exited)[0]).toBe(0);
    expect(await hints).toContain("npx gyre ");
    expect(pids.filter(isAlive)).toEqual([]);
    for (const number of ["1", "2"]) expect(existsSync(join(data, number, "lock"))).toBe(false);
  } finally {
    npm.kill("SIGTERM");
    rmSync(data, { recursive: true, force: true });
  }
});
