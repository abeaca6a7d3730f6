/** Access tokens on real processes: a revocation holds at nodes that were down, and does not affect other clients. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { REQUEST_TIMEOUT_MAX_MS } from "../../src/core/base/limits.ts";
import { withSources } from "../support/entry-points.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { installGyre } from "../support/harness/installed-gyre.ts";
import { freePorts } from "../support/harness/ports.ts";
import { ask, askWhenReady, type Reply, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const ROOT = resolve(import.meta.dirname, "../..");
const VALUE = "a value that nobody but its reader may see";
const LOAD_PAUSE_MS = 10;

let cluster: ServeCluster;
let admin = "";
/** The secrets of all tokens created here. */
const secrets: string[] = [];
/** The bodies of all error responses. */
const refusals: string[] = [];

async function gyre(...words: readonly string[]): Promise<string> {
  const [command, ...prefix] = gyreCommand("node");
  const url = cluster.node(0).url;
  const environment = { ...process.env, GYRE_URL: url, GYRE_TOKEN: admin };
  return (await promisify(execFile)(command, [...prefix, ...words], { env: environment })).stdout;
}

/** The command waits only a second for each node. A slower one gets the token afterwards. */
async function createToken(...words: readonly string[]): Promise<string> {
  const token = (await gyre("token", "create", ...words)).trim();
  secrets.push(token.slice(22));
  for (const node of cluster.nodes)
    await until(
      `the token at ${node.name}`,
      async () => [200, 404].includes((await get(node, token)).status) || undefined,
    );
  return token;
}

/**
 * Each node that the command does not list as away must refuse the token at once. It also lists a node that takes over
 * a second, so it is run until it lists exactly the absent ones.
 */
async function revoke(token: string, absent: readonly ServeNode[]): Promise<void> {
  await until("all running nodes to confirm the revocation", async () => {
    const { away } = JSON.parse(await gyre("token", "revoke", token, "--json")) as {
      away: readonly { url: string }[];
    };
    const urls = away.map(({ url }) => url);
    for (const { url } of absent) expect(urls).toContain(url);
    for (const node of cluster.nodes.filter(({ url }) => !urls.includes(url)))
      expect((await get(node, token)).status).toBe(401);
    return urls.length === absent.length || undefined;
  });
}

async function get(node: ServeNode, token: string, send = askWhenReady): Promise<Reply> {
  const headers = { authorization: `Bearer ${token}` };
  const response = await send(`${node.url}/v1/kv/default/secret-plan`, { headers });
  if (response.status >= 400) refusals.push(response.body.toString("utf8"));
  return response;
}

beforeAll(async () => {
  const flags = ["--request-timeout-ms", String(REQUEST_TIMEOUT_MAX_MS)];
  cluster = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"], flags });
  await cluster.start();
  admin = await createToken(
    "operator",
    "--allow",
    "admin",
    "--cluster-secret-file",
    cluster.secretFile,
  );
  const headers = { authorization: `Bearer ${admin}` };
  const url = `${cluster.node(0).url}/v1/kv/default/secret-plan?consistency=all`;
  expect((await askWhenReady(url, { method: "PUT", body: VALUE, headers })).status).toBe(204);
});
afterAll(() => cluster.close());

/** Sends gets to all nodes until stopped. `stop` resolves with the statuses other than 200. */
function load(token: string): { stop(): Promise<readonly number[]> } {
  let isOver = false;
  const failed: number[] = [];
  const running = Promise.all(
    cluster.nodes.map(async (node) => {
      while (!isOver) {
        const { status } = await get(node, token, ask);
        if (status !== 200) failed.push(status);
        await new Promise((wake) => setTimeout(wake, LOAD_PAUSE_MS));
      }
    }),
  );
  return {
    stop: async () => {
      isOver = true;
      await running;
      return failed;
    },
  };
}

describe("a revoked token", () => {
  test("is refused by every node once the command returns, and no other request fails", async () => {
    const token = await createToken("web", "--namespace", "default", "--allow", "read");
    const others = load(await createToken("app", "--namespace", "*", "--allow", "read"));
    for (const node of cluster.nodes) expect((await get(node, token)).status).toBe(200);
    await revoke(token, []);
    expect(await others.stop()).toEqual([]);
  });

  test("is never accepted by a node that was paused during the revocation", async () => {
    const token = await createToken("frozen", "--namespace", "*", "--allow", "read");
    const frozen = cluster.node(1);
    frozen.signal("SIGSTOP");
    try {
      await revoke(token, [frozen]);
    } finally {
      frozen.signal("SIGCONT");
    }
    expect((await get(frozen, token)).status).not.toBe(200);
    const good = await get(frozen, admin);
    expect([200, 503]).toContain(good.status);
  });

  test("is never accepted by a node that was down during the revocation", async () => {
    const token = await createToken("dead", "--namespace", "*", "--allow", "read");
    cluster.node(2).signal("SIGKILL");
    await cluster.node(2).ended;
    await revoke(token, [cluster.node(2)]);
    const restarting = cluster.restart(2);
    const statuses = new Set<number>();
    let isReady = false;
    // A failed start ends the loop too, and is thrown below.
    void Promise.allSettled([restarting]).then(() => (isReady = true));
    while (!isReady) {
      // Ignore refused connections.
      const response = await get(cluster.node(2), token, ask).catch(() => undefined);
      if (response !== undefined) statuses.add(response.status);
    }
    await restarting;
    expect([...statuses].filter((status) => status !== 401 && status !== 503)).toEqual([]);
    expect((await get(cluster.node(2), token)).status).toBe(401);
    expect((await get(cluster.node(2), admin)).status).toBe(200);
  });

  test("is not accepted by a restarted node whose peers are late with the handshake", async () => {
    const token = await createToken("late", "--namespace", "*", "--allow", "read");
    const peers = [cluster.node(0), cluster.node(1)];
    cluster.node(2).signal("SIGKILL");
    await cluster.node(2).ended;
    await revoke(token, [cluster.node(2)]);
    for (const peer of peers) peer.signal("SIGSTOP");
    const restarting = cluster.restart(2);
    const headers = { authorization: `Bearer ${token}` };
    const read = () => ask(`${cluster.node(2).url}/v1/kv/default/x?consistency=one`, { headers });
    const statuses = new Set<number>();
    try {
      await until("the node to listen", () => read().catch(() => undefined));
      // Beyond the timeouts of a first message and its handshake, and well within the node's ten seconds.
      const endMs = performance.now() + 3_000;
      while (performance.now() < endMs) statuses.add((await read()).status);
    } finally {
      for (const peer of peers) peer.signal("SIGCONT");
      await restarting;
    }
    expect([...statuses]).toEqual([503]);
    expect((await get(cluster.node(2), token)).status).toBe(401);
  });
});

test("no log, metric or refusal shows a token, a secret or a value", async () => {
  const clusterSecret = readFileSync(cluster.secretFile, "utf8").trim();
  const headers = { authorization: `Bearer ${admin}` };
  const metrics = await askWhenReady(`${cluster.node(0).url}/metrics`, { headers });
  const strange = await askWhenReady(`${cluster.node(0).url}/v1/kv/default/x?token=${admin}`, {
    headers,
  });
  const texts = [
    ...cluster.nodes.map((node) => node.output),
    ...[...refusals, metrics.body.toString("utf8"), strange.body.toString("utf8")],
  ];
  expect([metrics.status, strange.status]).toEqual([200, 400]);
  expect(refusals.length).toBeGreaterThan(0);
  for (const hidden of [VALUE, clusterSecret, ...secrets]) {
    expect(texts.filter((text) => text.includes(hidden))).toEqual([]);
  }
});

test("the steps for tokens in docs/operations/security.md work from an empty folder", async () => {
  const page = readFileSync(join(ROOT, "docs/operations/security.md"), "utf8");
  const blocks = (language: string): string[] =>
    [...page.matchAll(new RegExp(`^\`\`\`${language}\\n([\\s\\S]*?)^\`\`\`$`, "gm"))].map(
      ([, text = ""]) => text.replaceAll("npx gyre", "gyre"),
    );
  const directory = mkdtempSync(join(tmpdir(), "gyre-tokens-"));
  const [client = 0, peer = 0] = await freePorts(2);
  const url = `http://127.0.0.1:${client}`;
  installGyre(directory);
  const listen = ["--listen", `127.0.0.1:${client}`, "--peer-listen", `127.0.0.1:${peer}`];
  const data = ["--data", join(directory, "gyre-data")];
  const node = new ServeNode("0", url, gyreCommand(E2E_RUNTIME), [...data, ...listen]);
  const run = (command: string, ...words: readonly string[]) => {
    const path = `${directory}/bin:${ROOT}/node_modules/.bin:${process.env["PATH"]}`;
    const environment = { ...process.env, GYRE_URL: url, PATH: path };
    return spawnSync(command, words, { cwd: directory, encoding: "utf8", env: environment });
  };
  try {
    await node.ready(60_000);
    const [start = "", create = "", revoking = ""] = blocks("sh");
    expect(start).toContain("gyre serve");
    expect(run("bash", "-euc", create).status).toBe(0);
    const program = withSources(blocks("js").join(""));
    writeFileSync(join(directory, "page.mts"), program.replace("http://127.0.0.1:7070", url));
    const { stdout, stderr } = run("node", "page.mts");
    expect([stderr, stdout]).toEqual(["", expect.stringMatching(/gyre_\w+.*`write`/)]);
    expect(run("bash", "-euc", revoking).status).toBe(0);
    const refused = run("node", "page.mts");
    expect(refused.status).toBe(1);
    expect(refused.stderr).toMatch(/gyre_\w+.*revoked/);
  } finally {
    node.signal("SIGKILL");
    await node.ended;
    rmSync(directory, { recursive: true, force: true });
  }
});
