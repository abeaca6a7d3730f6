/** Three nodes with a replication factor of 3 have no fallbacks, so only anti-entropy repairs missed writes. */

import { loadBetterSqlite } from "../runtimes/sqlite/sqlite-better.ts";
import { bodyIn } from "../src/storage/tables/large-bodies.ts";
import { LOCAL_BYTES } from "../src/storage/tables/row-bytes.ts";
import { fill } from "./fill.ts";
import { type Server, Workspace } from "./servers.ts";
import { cpuMsOf } from "./usual.ts";

const PORT = 7640;
const FILL = { batchKeys: 500, batchesAtOnce: 4 };
/** Keys written before a node is killed. */
const SHARED_KEYS = 20_000;
const GOAL_S = 30;
const POLL_MS = 250;

export async function runMissed(missed: number): Promise<void> {
  const workspace = new Workspace();
  const servers = workspace.cluster("node", "missed", PORT);
  const [first, , last] = servers as [Server, Server, Server];
  try {
    await Promise.all(servers.map((server) => server.start()));
    await fill(first, { ...FILL, prefix: "shared", keys: SHARED_KEYS });
    await last.kill();
    await fill(first, { ...FILL, prefix: "missed", keys: missed });
    const startedMs = performance.now();
    const othersCpuMs = cpuMsOf(servers.slice(0, 2));
    const readyMs = await last.start();
    const backAtMs = Date.now();
    await untilEqual(last, SHARED_KEYS + missed, backAtMs);
    const tookS = (performance.now() - startedMs) / 1000;
    const cpuS = (cpuMsOf(servers) - othersCpuMs) / 1000;
    console.log(`one of three was killed, missed ${missed} writes and came back`);
    console.log(
      `  ready after ${(readyMs / 1000).toFixed(1)} s, in sync after ${tookS.toFixed(1)} s (goal ${GOAL_S})`,
    );
    console.log(`  processor time of all three in that time: ${cpuS.toFixed(1)} s`);
    for (const [i, server] of servers.entries())
      console.log(`  node ${i + 1}: ${await figures(server)}`);
    await Promise.all(servers.map((server) => server.stop()));
    const rows = await Promise.all(
      ["eu", "us", "ap"].map((region) => rowsOf(`${workspace.path}/missed-${region}/gyre.db`)),
    );
    const [one, ...others] = rows;
    const equal = others.every((other) => other === one);
    console.log(`  the rows in the three databases are ${equal ? "byte-equal" : "NOT EQUAL"}`);
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
    workspace.remove();
  }
}

async function figures(server: Server): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${server.port}/metrics`);
  const metrics = await response.text();
  const names = ["rounds", "rounds_failed", "rows_sent", "rows_received", "sent_bytes"];
  return names
    .map((name) => `${name} ${new RegExp(`anti_entropy_${name}_total (\\d+)`).exec(metrics)?.[1]}`)
    .join(", ");
}

interface View {
  readonly self: string;
  readonly nodes: readonly { readonly id: string; readonly keys: number }[];
  readonly antiEntropy: {
    readonly trees: string;
    readonly peers: readonly { readonly completedAtMs: number; readonly rows: number }[];
  };
}

/** Waits until the node has all keys, and rounds with both peers after `sinceMs` found no differences. */
async function untilEqual(server: Server, keys: number, sinceMs: number): Promise<void> {
  for (;;) {
    const view = (await getJson(server, "/v1/cluster")) as View;
    const own = view.nodes.find((node) => node.id === view.self);
    const { peers } = view.antiEntropy;
    const isQuiet = peers.filter((peer) => peer.rows === 0 && peer.completedAtMs > sinceMs).length;
    if (own?.keys === keys && isQuiet === 2) return;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

async function getJson(server: Server, path: string): Promise<unknown> {
  const response = await fetch(`http://127.0.0.1:${server.port}${path}`);
  return response.json();
}

/** Hashes what must be equal across replicas: namespace, key, head without its local part, and body. */
async function rowsOf(path: string): Promise<string> {
  const driver = await loadBetterSqlite();
  const database = driver.open(path);
  const { createHash } = await import("node:crypto");
  const hash = createHash("sha256");
  const rows = database
    .prepare(
      `SELECT namespace, hex(key) AS key, head, ${bodyIn("record")} AS body FROM record ORDER BY namespace, key`,
    )
    .all();
  for (const row of rows) {
    hash.update(`${String(row["namespace"])} ${String(row["key"])} `);
    hash.update((row["head"] as Uint8Array).subarray(LOCAL_BYTES));
    hash.update(row["body"] as Uint8Array);
  }
  database.close();
  return `${rows.length} ${hash.digest("hex")}`;
}
