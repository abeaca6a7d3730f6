/** Admission control behind real sockets, where each runtime has its own way to show that a client has gone. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { createRequire } from "node:module";
import { connect, type Socket } from "node:net";
import type { createClient } from "../../src/client/client.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { rawHead } from "./support/raw-http.ts";

const BURST = 3_000;
const LEAVERS = 400;
/** So that the result does not depend on the speed of the machine. */
const TIMEOUT_MS = 40_000;

const released = takeReleased();
afterAll(() => released?.remove());

/** A connection that the node has accepted. The path decides whether it stays on Node's fast path. */
async function open(url: string, path: string): Promise<Socket> {
  const socket = connect({ host: "127.0.0.1", port: Number(new URL(url).port) });
  socket.on("error", () => socket.destroy());
  socket.write(rawHead("GET", path));
  await once(socket, "data");
  return socket;
}

async function figure(url: string, name: string): Promise<number> {
  const lines = (await (await fetch(`${url}/metrics`)).text()).split("\n");
  const values = lines.filter((line) => line.startsWith(name)).map((line) => line.split(" ")[1]);
  return values.reduce((sum, value) => sum + Number(value), 0);
}

describe.each(["node", "bun", "deno"] as const)("a node on %s", (runtime) => {
  const flags = ["--durability", "process", "--request-timeout-ms", String(TIMEOUT_MS)];
  const cluster = new ServeCluster({ nodes: 1, regions: ["eu"], runtime, flags });
  beforeAll(() => cluster.start());
  afterAll(() => cluster.close());

  const paths = runtime === "node" ? ["/v1/kv/default/k", "/healthz"] : ["/healthz"];
  test.each(paths)("drops the waiting puts of clients that have gone, after %s", async (path) => {
    const node = cluster.node(0);
    const sockets: Socket[] = [];
    for (let n = 0; n < LEAVERS; n++) sockets.push(await open(node.url, path));
    const before = await figure(node.url, "gyre_keys ");
    const droppedBefore = await figure(node.url, "gyre_admission_abandoned");
    // The node finds all requests at once.
    node.signal("SIGSTOP");
    const sent = sockets.map((socket, n) => {
      const put = rawHead("PUT", `/v1/kv/default/${path.length}-${n}`, ["content-length: 1"]);
      return new Promise((resolve) => socket.end(`${put}v`, () => resolve(null)));
    });
    await Promise.all(sent);
    node.signal("SIGCONT");
    await Promise.all(sockets.map((socket) => once(socket, "close")));
    // It queues behind whatever still waits.
    await fetch(`${node.url}/v1/kv/default/last`, { method: "DELETE" });
    const stored = (await figure(node.url, "gyre_keys ")) - before;
    const dropped = (await figure(node.url, "gyre_admission_abandoned")) - droppedBefore;
    expect(await figure(node.url, "gyre_admission_waiting")).toBe(0);
    // Some start before the node has read the close behind them.
    expect(dropped).toBeGreaterThan(0);
    expect(stored + dropped).toBeLessThanOrEqual(LEAVERS);
  });

  const hasBurst = released !== null && runtime !== "deno";
  test.skipIf(!hasBurst)("takes a burst of the released client whole", async () => {
    const program: { createClient: typeof createClient } = createRequire(import.meta.url)(
      `${released?.root}src/client/client.ts`,
    );
    const endpoints = cluster.node(0).url;
    const client = program.createClient({ endpoints, retries: 0, timeoutMs: TIMEOUT_MS });
    const before = await figure(endpoints, "gyre_keys ");
    await Promise.all(Array.from({ length: BURST }, (_, n) => client.put(`burst-${n}`, "value")));
    expect((await figure(endpoints, "gyre_keys ")) - before).toBe(BURST);
  });
});
