/** What git sees of a data directory or a backup that is inside a project, and holds a file of the project too. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DevCluster, freeDevPort, gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePortRange } from "../support/harness/ports.ts";
import { ask } from "../support/harness/requests.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

let project: string;

const git = (...args: string[]): string =>
  execFileSync("git", args, { cwd: project, encoding: "utf8" });
const untracked = (): string => git("ls-files", "--others", "--exclude-per-directory=.gitignore");

beforeEach(() => {
  project = mkdtempSync(join(tmpdir(), "gyre-project-"));
  git("init", "--quiet");
  mkdirSync(join(project, "data"));
  writeFileSync(join(project, "data/prices.csv"), "");
});
afterEach(() => rmSync(project, { recursive: true, force: true }));

test.each([1, 2])("git sees no file of a node with --cores %d", async (cores) => {
  const port = await freePortRange([0, 1, 2, 3, 4, 5, 6, 7]);
  const url = `http://127.0.0.1:${port}`;
  const inProject = ["sh", "-c", 'cd "$0" && exec "$@"', project, ...gyreCommand(E2E_RUNTIME)];
  const node = new ServeNode("node", url, inProject, [
    ...["--data", "data", "--listen", `127.0.0.1:${port}`],
    ...["--peer-listen", `127.0.0.1:${port + 4}`],
    ...(cores > 1 ? ["--cores", String(cores), "--member-port-step", "1"] : []),
  ]);
  try {
    await node.ready(60_000);
    const body = "v".repeat(2 ** 21);
    expect((await ask(`${url}/v1/kv/default/large`, { method: "PUT", body })).status).toBe(204);
    await ask(`${url}/v1/backups`, { method: "POST" });
    expect(existsSync(join(project, "data/gyre.db"))).toBe(true);
    expect(untracked()).toBe("data/prices.csv\n");
  } finally {
    await node.stop();
  }
});

test("git sees no file of gyre dev", async () => {
  const cluster = new DevCluster({
    runtime: E2E_RUNTIME,
    data: "data",
    port: await freeDevPort(1),
    nodes: 1,
    installed: { program: gyreCommand(E2E_RUNTIME), at: project },
  });
  try {
    await cluster.start();
    expect(existsSync(join(project, "data/cluster-secret"))).toBe(true);
    expect(untracked()).toBe("data/prices.csv\n");
  } finally {
    await cluster.stop();
  }
});

test("git sees no file of a backup, a repository or a restored node", async () => {
  const port = await freePortRange([0, 1]);
  const url = `http://127.0.0.1:${port}`;
  const inProject = ["-c", 'cd "$0" && exec "$@"', project, ...gyreCommand(E2E_RUNTIME)];
  const expectIgnored = (line: string, written: string): void => {
    execFileSync("sh", [...inProject, ...line.split(" ")], { stdio: "pipe", timeout: 60_000 });
    expect(existsSync(join(project, written))).toBe(true);
    expect(untracked()).toBe("data/prices.csv\nmixed/notes.txt\n");
  };
  mkdirSync(join(project, "mixed"));
  writeFileSync(join(project, "mixed/notes.txt"), "");
  const addresses = ["--listen", `127.0.0.1:${port}`, "--peer-listen", `127.0.0.1:${port + 1}`];
  const node = new ServeNode("node", url, ["sh", ...inProject], ["--data", "node", ...addresses]);
  try {
    await node.ready(60_000);
    expect((await ask(`${url}/v1/kv/default/key`, { method: "PUT", body: "v" })).status).toBe(204);
    expectIgnored(`backup --cluster mixed --incremental --url ${url}`, "mixed/parts");
    expectIgnored(`backup --cluster data --url ${url}`, "data/records");
  } finally {
    await node.stop();
  }
  expectIgnored("backup --data node --to copy --with-secret", "copy/gyre.db");
  expectIgnored("restore copy --data restored --whole-cluster", "restored/gyre.db");
});
