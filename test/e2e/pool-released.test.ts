/** Today's client makes batches of waiting calls, and for calls of its own, against the servers of earlier releases. */
import { expect, test } from "bun:test";
import { createClient } from "../../src/client/client.ts";
import { FORCED_BACKLOG } from "../support/client-batching.ts";
import {
  RELEASE_0_1,
  RELEASE_0_3,
  RELEASE_0_6,
  takeReleased,
} from "../support/harness/released-program.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { KIND_CALLS, PLAIN_CALLS, TRANSACTION_CALLS } from "./client-suite/everyday-cases.ts";

const KEYS = ["a", "b", "c", "d"];

async function storesPlainBurst(endpoints: string): Promise<void> {
  const client = createClient({ endpoints, ...FORCED_BACKLOG });
  await Promise.all(KEYS.map((key) => client.put(key, key)));
  expect(await Promise.all(KEYS.map((key) => client.getText(key)))).toEqual(KEYS);
}

/** The first batch is executed and loses its response. Later ones are refused, so the retries travel alone. */
async function findsReceipts(endpoints: string): Promise<void> {
  const statuses: number[] = [];
  const lossy = async (url: string, init: RequestInit): Promise<Response> => {
    if (!url.includes("/batch/")) return await fetch(url, init);
    if (statuses.length > 0) return new Response("", { status: 403 });
    const { results } = (await (await fetch(url, init)).json()) as {
      results: { status: number }[];
    };
    statuses.push(...results.map(({ status }) => status));
    throw new TypeError("fetch failed", { cause: new Error("reset") });
  };
  const options = { endpoints, namespace: "atomic", atomic: true };
  await createClient(options).createNamespace("atomic", { kind: "atomic" });
  const client = createClient({ ...options, ...FORCED_BACKLOG, world: { fetch: lossy } });
  // A second execution would fail the condition.
  const once = { ifNoneMatch: "*", ttl: 60, metadata: { é: 1 } };
  const written = await Promise.all(KEYS.map((key) => client.put(key, key, once)));
  expect(statuses).toEqual([204, 204, 204]);
  for (const [i, key] of KEYS.entries())
    expect(await client.get(key)).toMatchObject({ revision: written[i]?.revision });
}

/** REQUIRES: the namespace `atomic` exists, if the release has that kind. */
async function servesEverydayCalls(nodeUrl: string, commit: string): Promise<void> {
  const gyre = createClient({ endpoints: nodeUrl });
  const calls = Object.values(PLAIN_CALLS);
  if (commit !== RELEASE_0_1) {
    await gyre.createNamespace("counters", { kind: "counters", windowSeconds: 86_400 });
    calls.push(...Object.values(KIND_CALLS));
  }
  if (commit === RELEASE_0_6) {
    await gyre.createNamespace("transactions", { kind: "atomic", transactions: true });
    calls.push(...Object.values(TRANSACTION_CALLS));
  }
  for (const [i, call] of calls.entries()) await call({ gyre, nodeUrl, key: `${i}:` });
}

for (const commit of [RELEASE_0_1, RELEASE_0_3, RELEASE_0_6]) {
  const released = takeReleased(commit);
  // A checkout without the git history does not have the released commit.
  test.skipIf(released === null)(`waiting calls get their own results from ${commit}`, async () => {
    const program = () => released?.command("node") ?? [];
    const cluster = new ServeCluster({ nodes: 1, regions: ["eu"], program });
    try {
      await cluster.start();
      await storesPlainBurst(cluster.node(0).url);
      // Version 0.1.0 has no atomic namespaces.
      if (commit !== RELEASE_0_1) await findsReceipts(cluster.node(0).url);
      await servesEverydayCalls(cluster.node(0).url, commit);
    } finally {
      await cluster.close();
      released?.remove();
    }
  });
}
