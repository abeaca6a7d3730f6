/** Today's client against a node of the previous release. E2E_RELEASED runs the client's whole suite there. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createClient } from "../../src/client/client.ts";
import { coalesce } from "../../src/client/coalesce/coalesce.ts";
import { FORCED_BACKLOG } from "../support/client-batching.ts";
import { firstDifference } from "../support/client-calls.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { PREVIOUS_RELEASE } from "../support/harness/versions.ts";
import { EVERYDAY_CASES } from "./client-suite/everyday-cases.ts";
import { expectRangeCalls } from "./support/range-calls.ts";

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
  const client = createClient({ ...options, ...FORCED_BACKLOG, world: { fetch: lossy } });
  // A second execution would fail the condition.
  const once = { ifNoneMatch: "*", ttl: 60, metadata: { é: 1 } };
  const written = await Promise.all(KEYS.map((key) => client.put(key, key, once)));
  expect(statuses).toEqual([204, 204, 204]);
  for (const [i, key] of KEYS.entries())
    expect(await client.get(key)).toMatchObject({ revision: written[i]?.revision });
}

const released = takeReleased();
afterAll(() => released?.remove());

describe.skipIf(released === null)(`at a node of ${PREVIOUS_RELEASE}`, () => {
  let cluster: ServeCluster;
  const url = (): string => cluster.node(0).url;

  beforeAll(async () => {
    cluster = new ServeCluster({
      nodes: 1,
      regions: ["eu"],
      flags: ["--durability", "process"],
      program: () => released?.command("node") ?? [],
    });
    await cluster.start();
    const gyre = createClient({ endpoints: url() });
    await gyre.createNamespace("atomic", { kind: "atomic" });
    await gyre.createNamespace("counters", { kind: "counters", windowSeconds: 86_400 });
    await gyre.createNamespace("transactions", { kind: "atomic", transactions: true });
  });
  afterAll(() => cluster.close());

  test("waiting calls get their own results", () => storesPlainBurst(url()));

  test("a batch that lost its response is not executed again", () => findsReceipts(url()));

  test("coalescing changes no result", async () => {
    const clients = {
      plain: createClient({ endpoints: url() }),
      coalescing: createClient({ endpoints: url(), coalesce }),
    };
    for (const seed of [1, 2, 3])
      expect(await firstDifference(clients, `${seed}/`, seed)).toBeNull();
  });

  for (const [index, [name, call]] of Object.entries(EVERYDAY_CASES).entries())
    test(name, () =>
      call({ gyre: createClient({ endpoints: url() }), nodeUrl: url(), key: `${index}:` }),
    );
});

describe.skipIf(released === null)(`at three nodes of ${PREVIOUS_RELEASE}`, () => {
  let cluster: ServeCluster;

  beforeAll(async () => {
    cluster = new ServeCluster({
      nodes: 3,
      regions: ["eu"],
      flags: ["--durability", "process"],
      program: () => released?.command("node") ?? [],
    });
    await cluster.start();
  });
  afterAll(() => cluster.close());

  test("count, a list with values and deleteAll work without the newer modes of a list", () =>
    expectRangeCalls(createClient({ endpoints: cluster.nodes.map(({ url }) => url) }), "p/"));
});
