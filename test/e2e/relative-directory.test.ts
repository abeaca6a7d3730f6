/** Regression: `gyre backup` printed a path relative to the node's working directory. */
import { expect, test } from "bun:test";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import process from "node:process";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ask, jsonOf } from "../support/harness/requests.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

test("a node with a relative data directory reports absolute backup paths", async () => {
  const directory = mkdtempSync(join(tmpdir(), "gyre-relative-"));
  const [port = 0, peerPort = 0] = await freePorts(2);
  const url = `http://127.0.0.1:${port}`;
  const node = new ServeNode("relative", url, gyreCommand(E2E_RUNTIME), [
    ...[
      "--data",
      relative(process.cwd(), join(directory, "data")),
      "--listen",
      `127.0.0.1:${port}`,
    ],
    ...["--peer-listen", `127.0.0.1:${peerPort}`],
  ]);
  try {
    await node.ready(60_000);
    const { path } = jsonOf<{ path: string }>(await ask(`${url}/v1/backups`, { method: "POST" }));
    expect(path.startsWith(join(directory, "data", "backups", "backup-"))).toBe(true);
    expect(existsSync(join(path, "manifest.json"))).toBe(true);
  } finally {
    await node.stop();
    rmSync(directory, { recursive: true, force: true });
  }
});
