/** Data directories that a restore by hand leaves: a copied backup, and files that the node may not open. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { chmodSync, chownSync, cpSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { lackOf } from "../campaigns/evidence/needs.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ask } from "../support/harness/requests.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const IS_ROOT = process.geteuid?.() === 0;
/** Without capabilities, root is subject to file modes. */
const CONFINED = IS_ROOT ? ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] : [];
const MACHINE = ["--cores", "1", "--member-port-step", "1"];
const LARGE = "/v1/kv/default/large";
const directory = mkdtempSync(join(tmpdir(), "gyre-"));
const data = join(directory, "data");
const started: ServeNode[] = [];
let backup: string;

async function serve(path: string, more: readonly string[]): Promise<ServeNode> {
  // Member 0 has the port after the machine's.
  const [client = 0, peer = 0] = await freePorts(2, [0, 1]);
  const flags = ["--data", path, "--partitions", "16", "--warm-up-ms", "0", ...more];
  const ports = ["--listen", `127.0.0.1:${client}`, "--peer-listen", `127.0.0.1:${peer}`];
  const program = [...CONFINED, ...gyreCommand(E2E_RUNTIME)];
  const node = new ServeNode("node", `http://127.0.0.1:${client}`, program, [...flags, ...ports]);
  started.push(node);
  return node;
}

async function refusal(path: string, more: readonly string[]): Promise<string> {
  const node = await serve(path, more);
  const hasStarted = node.ready(100_000).then(() => "started");
  expect(await Promise.race([node.ended, hasStarted.catch(() => node.ended)])).toBe(1);
  return node.output;
}

/** Runs `act` while the node may not open `path`. */
async function whileDenied(path: string, act: () => Promise<void>): Promise<void> {
  const { uid, gid, mode } = statSync(path);
  if (IS_ROOT) chownSync(path, 1, 1);
  else chmodSync(path, 0);
  try {
    await act();
  } finally {
    chownSync(path, uid, gid);
    chmodSync(path, mode);
  }
}

function expectRemedy(text: string, path: string): void {
  expect(text).toContain(`lacks access to ${path} (`);
  expect(text).toContain(`\`${IS_ROOT ? "chown -R 0:0" : "chmod -R u+rwX"} ${data}/.\``);
}

// Root needs Linux's setpriv.
describe.skipIf(IS_ROOT && lackOf("root") !== null)("after a restore by hand", () => {
  beforeAll(async () => {
    const machine = await serve(data, MACHINE);
    await machine.ready(100_000);
    const put = await ask(machine.url + LARGE, { method: "PUT", body: randomBytes(300_000) });
    expect(put.status).toBe(204);
    const made = await ask(`${machine.url}/v1/backups`, { method: "POST" });
    backup = JSON.parse(made.body.toString()).path;
    expect(await machine.stop()).toBe(0);
  });
  afterAll(async () => {
    for (const node of started) await node.stop();
    rmSync(directory, { recursive: true });
  });

  test.each([
    ["a node", []],
    ["a machine", MACHINE],
  ])("%s refuses a copied backup, and leaves it as it is", async (name, more) => {
    const copy = join(directory, name.replace(" ", "-"));
    cpSync(backup, copy, { recursive: true });
    expect(await refusal(copy, more)).toContain(`\`gyre restore BACKUP --data ${copy}\``);
    expect(readdirSync(copy).sort()).toEqual(["manifest.json", "members"]);
  });

  test.each([
    ["gyre.db", []],
    ["values", MACHINE],
    ["machine.json", MACHINE],
    ["supervisor", MACHINE],
  ])("a start that is denied %s names it and the remedy", async (name, more) => {
    const path = join(data, name);
    await whileDenied(path, async () => expectRemedy(await refusal(data, more), path));
  });

  // Deno's `accessSync` denied both, and Node's and Bun's the second.
  test.each([
    ["through its group", 0o770],
    ["only for reading", 0o550],
  ])("a node that may use its values %s starts, and serves them", async (_how, mode) => {
    const path = join(data, "values");
    const before = statSync(path);
    if (IS_ROOT) chownSync(path, 1, 0);
    chmodSync(path, mode);
    const node = await serve(data, []);
    try {
      await node.ready(100_000);
      expect((await ask(node.url + LARGE)).body.length).toBe(300_000);
    } finally {
      await node.stop();
      chownSync(path, before.uid, before.gid);
      chmodSync(path, before.mode);
    }
  });

  test("a large value that is denied is named, and is served once the remedy is applied", async () => {
    const path = join(data, "values", readdirSync(join(data, "values"))[0] ?? "");
    const node = await serve(data, []);
    await node.ready(100_000);
    await whileDenied(path, async () => {
      const denied = await ask(node.url + LARGE);
      expect(denied.status).toBe(503);
      expectRemedy(denied.body.toString(), path);
    });
    expect((await ask(node.url + LARGE)).body.length).toBe(300_000);
  });
});
