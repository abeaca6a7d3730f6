/** The route for owners, on whole nodes, with the client that it is for. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createClient, type GyreClient } from "../../../../src/client/client.ts";
import { routing } from "../../../../src/client/routing/routing.ts";
import { sleep } from "../../../../src/env/worker.ts";
import type { Api } from "../../../../src/http/openapi/api.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const REGIONS = ["eu", "eu", "eu", "us", "us"];
const PAGE = "https://app.example";
const urlOf = (index: number): string => `http://127.0.0.1:${7100 + index}`;
let cluster: DistantCluster;

beforeAll(async () => {
  cluster = await DistantCluster.start(REGIONS, 10, { corsOrigins: [PAGE] }, (options, index) => ({
    ...options,
    config: { ...options.config, url: urlOf(index) },
  }));
});

afterAll(() => cluster.settle(cluster.live.stop()));

function ask(target: string, init: RequestInit = {}, at = 0): Promise<Response> {
  return cluster.settle(cluster.live.fetch(target, init, at));
}

async function ownersAt(index: number): Promise<Api<"Owners">> {
  return (await (await ask("/v1/namespaces/default/owners", {}, index)).json()) as Api<"Owners">;
}

function routingClient(namespace: string): GyreClient {
  const { clock, live } = cluster;
  const fetch = (url: string, init: RequestInit): Promise<Response> => {
    const { port, pathname, search } = new URL(url);
    return live.fetch(pathname + search, init, Number(port) - 7100);
  };
  const world = {
    fetch,
    nowMs: () => clock.monotonicMs(),
    sleep: (ms: number) => sleep(clock, ms),
  };
  return createClient({ endpoints: urlOf(0), namespace, routing, world });
}

/** How many of 30 puts a node had to forward. */
async function forwards(client: GyreClient): Promise<number> {
  const before = await cluster.total("gyre_forwards_total");
  const puts = Array.from({ length: 30 }, (_, n) => client.put(`user:${n}:cart`, "v"));
  await cluster.settle(Promise.all(puts));
  await cluster.pass(1_000);
  return (await cluster.total("gyre_forwards_total")) - before;
}

test("a node names the owners of its own region, and itself first", async () => {
  const { members, owners, width, partitions, url } = await ownersAt(3);
  expect([url, members.map((member) => member.url).sort()]).toEqual([urlOf(3), [3, 4].map(urlOf)]);
  const entries = Buffer.from(owners, "base64");
  expect([width, entries.length]).toEqual([2, partitions * 2]);
  const self = 1 + members.findIndex((member) => member.url === url);
  expect(entries.filter((entry, at) => entry === self && at % width > 0).length).toBe(0);
});

test("only a request that was routed by an older layout is told the current one", async () => {
  const { layout } = await ownersAt(0);
  const told = async (headers: Record<string, string>) =>
    (await ask("/v1/kv/default/missing", { headers })).headers.get("gyre-layout");
  expect(await told({ "gyre-layout": `${layout - 1}` })).toBe(`${layout}`);
  expect(await told({ "gyre-layout": `${layout}` })).toBeNull();
  expect(await told({ "gyre-layout": "nonsense" })).toBeNull();
  expect(await told({})).toBeNull();
});

test("a page may send the header, and read it", async () => {
  const headers = { origin: PAGE, "gyre-layout": "0" };
  const preflight = await ask("/v1/kv/default/k", { method: "OPTIONS", headers });
  expect(preflight.headers.get("access-control-allow-headers")).toContain("Gyre-Layout");
  const response = await ask("/v1/kv/default/k", { headers });
  expect(response.headers.get("access-control-expose-headers")).toContain("Gyre-Layout");
  expect(response.headers.has("gyre-layout")).toBe(true);
});

test("a routing client's puts are not forwarded, also after their owners have changed", async () => {
  const create = async (settings: object): Promise<void> => {
    const body = JSON.stringify({ policy: { regions: { eu: 1 } }, ...settings });
    expect((await ask("/v1/namespaces/carts", { method: "PUT", body })).status).toBe(201);
    await cluster.pass(3_000);
  };
  const client = routingClient("carts");
  const rounds = async (): Promise<boolean[]> => {
    const counts = [await forwards(client), await forwards(client), await forwards(client)];
    return counts.map((count) => count > 0);
  };
  await create({});
  // The first round fetches the table, and the second confirms the addresses.
  expect(await rounds()).toEqual([true, true, false]);
  await ask("/v1/namespaces/carts", { method: "DELETE" });
  await create({ partitionKey: { delimiter: ":", depth: 2 } });
  // The first round hears of the layout, and the second fetches the table.
  expect(await rounds()).toEqual([true, true, false]);
});
