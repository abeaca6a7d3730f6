/** Each node is restarted in turn, while clients that know all nodes write and read. */
import { expect, test } from "bun:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../src/client/client.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

/** One more than the replication factor, so that some puts are forwarded to the node that stops. */
const NODES = 4;
/** Each client has a writer without pauses, and some with pauses, whose connections are idle when the stop comes. */
const PAUSES_MS = [0, 100, 300];
/** While a node loads its program, the load leaves it the processors. */
const SLOW_PAUSE_MS = 500;

type Client = ReturnType<typeof createClient>;

/** Load from clients that each prefer another node. */
function startLoad(urls: readonly string[]) {
  const figures = { requests: 0, failures: [] as string[] };
  const running: Promise<void>[] = [];
  const pace = { isSlow: false };
  let isOver = false;
  let keys = 0;
  const writeAndRead = async (client: Client): Promise<void> => {
    const key = `key-${keys++}`;
    try {
      await client.put(key, key);
      const value = await client.getText(key);
      if (value !== key) figures.failures.push(`${key} reads as ${value}`);
    } catch (error) {
      figures.failures.push(String(error));
    }
    figures.requests += 2;
  };
  const repeat = async (client: Client, pauseMs: number): Promise<void> => {
    while (!isOver) {
      await writeAndRead(client);
      if (pace.isSlow || pauseMs > 0) await sleep(pace.isSlow ? SLOW_PAUSE_MS : pauseMs);
    }
  };
  for (const first of urls.keys()) {
    const client = createClient({
      timeoutMs: 60_000,
      endpoints: [...urls.slice(first), ...urls.slice(0, first)],
    });
    for (const pauseMs of PAUSES_MS) running.push(repeat(client, pauseMs));
  }
  const stop = async (): Promise<void> => {
    isOver = true;
    await Promise.all(running);
  };
  return { figures, pace, stop };
}

for (const runtime of ["node", "bun", "deno"] as const) {
  test(`a rolling restart on ${runtime} fails no request`, async () => {
    // A slow disk or a busy machine must not fail a request.
    const flags = [
      "--warm-up-ms",
      "0",
      "--partitions",
      "64",
      "--durability",
      "process",
      "--request-timeout-ms",
      "20000",
    ];
    const cluster = new ServeCluster({ nodes: NODES, regions: ["eu"], runtime, flags });
    let load: ReturnType<typeof startLoad> | undefined;
    try {
      await cluster.start();
      load = startLoad(cluster.nodes.map((node) => node.url));
      const { figures, pace } = load;
      for (let index = 0; index < NODES; index++) {
        const enough = figures.requests + 100;
        await until("load", async () => figures.requests >= enough || undefined);
        expect(await cluster.node(index).stop()).toBe(0);
        pace.isSlow = true;
        await cluster.restart(index);
        pace.isSlow = false;
        await cluster.untilAllUp();
      }
      await load.stop();
      console.log(`${runtime}: ${figures.failures.length} of ${figures.requests} requests failed`);
      expect(figures.failures).toEqual([]);
    } finally {
      await load?.stop();
      await cluster.close();
    }
  });
}
