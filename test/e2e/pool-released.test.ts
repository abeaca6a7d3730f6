/** Today's client batches the calls that wait for a connection, against the servers of earlier releases. */
import { expect, test } from "bun:test";
import { createClient } from "../../src/client/client.ts";
import {
  RELEASE_0_1,
  RELEASE_0_3,
  RELEASE_0_6,
  takeReleased,
} from "../harness/released-program.ts";
import { ServeCluster } from "../harness/serve-cluster.ts";

const KEYS = ["a", "b", "c", "d"];

async function storesPlainBurst(endpoints: string): Promise<void> {
  const client = createClient({ endpoints, connections: 1 });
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
  const client = createClient({ ...options, connections: 1, world: { fetch: lossy } });
  // A second execution would fail the condition.
  const once = { ifNoneMatch: "*", ttl: 60, metadata: { é: 1 } };
  const written = await Promise.all(KEYS.map((key) => client.put(key, key, once)));
  expect(statuses).toEqual([204, 204, 204]);
  for (const [i, key] of KEYS.entries())
    expect(await client.get(key)).toMatchObject({ revision: written[i]?.revision });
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
    } finally {
      await cluster.close();
      released?.remove();
    }
  });
}
