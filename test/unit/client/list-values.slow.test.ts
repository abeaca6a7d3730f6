/** Lists with values against a plain model, on whole nodes in virtual time. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { decode } from "@msgpack/msgpack";
import type { GyreClient, ListedValue, ListOptions } from "../../../src/client/client.ts";
import { LARGE_VALUE_BYTES, VALUES_PAGE_BYTES } from "../../../src/core/base/limits.ts";
import { ClientCluster, type WatchedClient } from "../../support/client-cluster.ts";
import { seededRandom } from "../../support/cluster-world.ts";
import { DistantCluster } from "../../support/distant-cluster.ts";

let cluster: ClientCluster;

beforeAll(async () => {
  cluster = await ClientCluster.start();
  const partitionKey = { delimiter: ":", depth: 2 };
  await cluster.run(() => cluster.client().createNamespace("ruled", { partitionKey }));
  await cluster.nodes.pass(3_000);
});
afterAll(() => cluster.stop());

const clientOf = (namespace: string): WatchedClient => cluster.client(0, { namespace });

const listAll = (client: GyreClient, options: ListOptions): Promise<ListedValue[]> =>
  Array.fromAsync(client.list({ ...options, values: true }));

/** Writes random keys. Returns the live values of each, the newest first. */
async function fill(client: GyreClient, prefix: string, seed: number) {
  const { below } = seededRandom(seed);
  const isPlain = client.namespace !== "atomic";
  const model = new Map<string, string[]>();
  for (let step = 0; step < 25; step++) {
    const key = `${prefix}${below(12)}${["", "é", "/.."][below(3)]}`;
    const value = `${step}`.padEnd(
      isPlain && below(12) === 0 ? LARGE_VALUE_BYTES + 1 : below(9),
      "x",
    );
    const kind = below(6);
    const { context } = await client.get(key, { conflict: "siblings" });
    if (kind === 0) await client.delete(key, { context });
    else await client.put(key, value, { context, ...(kind === 1 && { ttl: 1 }) });
    if (kind <= 1) model.delete(key);
    else if (kind === 2 && isPlain && context !== null) {
      await client.put(key, `${value}!`, { context });
      model.set(key, [`${value}!`, value]);
    } else model.set(key, [value]);
    if (kind === 1) await cluster.sleep(1_100);
  }
  return model;
}

describe("a list with values", () => {
  const cases = ["default", "atomic", "ruled"].flatMap((name) =>
    [1, 2].map((seed) => [name, seed] as const),
  );

  test.each(cases)("agrees with a model in the namespace %s, seed %d", async (name, seed) => {
    const client = clientOf(name);
    const prefix = `model:${seed}:`;
    await cluster.run(() => client.put(`model:${seed};`, "outside"));
    const model = await cluster.run(() => fill(client, prefix, seed));
    const names = [...model.keys()].sort();
    const [reverse, pageSize] = seed === 1 ? [false, 1000] : [true, 3];
    const all = await cluster.run(() =>
      listAll(client, { prefix, reverse, pageSize, conflict: "siblings" }),
    );
    expect(
      all.map((item) => [item.name, item.values.map((one) => one.text()), item.siblings]),
    ).toEqual(
      (reverse ? names.toReversed() : names).map((key) => [
        key,
        model.get(key) ?? [],
        model.get(key)?.length ?? 0,
      ]),
    );
    for (const item of await cluster.run(() => listAll(client, { prefix }))) {
      const got = await cluster.run(() => client.get(item.name));
      if (got.status !== "found") throw new Error(`${item.name} is ${got.status}`);
      const { etag, siblings, revision, value } = got;
      expect({ ...item }).toMatchObject({ etag, siblings, ...value, size: value.bytes.length });
      expect(item.revision).toBe(revision);
    }
  });

  test.each([1, 2, 3])(
    "shows only values that keys had while writers ran, seed %d",
    async (seed) => {
      const [client, writer] = [clientOf("default"), cluster.client(1, { namespace: "default" })];
      const prefix = `busy ${seed}/`;
      const names = Array.from({ length: 20 }, (_, at) => `${prefix}${10 + at}`);
      await cluster.run(() => client.batch(names.map((key) => ({ op: "put", key, text: key }))));
      const { below } = seededRandom(seed);
      const had = new Map(names.map((key) => [key, new Set<string | null>([key])]));
      const write = async (): Promise<void> => {
        for (let step = 0; step < 12; step++) {
          const key = names[below(names.length)] as string;
          const value = below(2) === 0 ? null : `new ${step}`;
          had.get(key)?.add(value);
          await (value === null ? writer.delete(key) : writer.put(key, value));
        }
      };
      const [all] = await cluster.run(() =>
        Promise.all([listAll(client, { prefix, pageSize: 3 }), write(), write()]),
      );
      const listed = all.map((item) => item.name);
      expect(listed).toEqual([...new Set(listed)].sort());
      for (const key of names)
        expect([...(had.get(key) ?? [])]).toContain(
          all.find((item) => item.name === key)?.text() ?? null,
        );
    },
  );

  test("gives a context that replaces what it has shown, and the totals of counters", async () => {
    const client = clientOf("default");
    const key = "context";
    await cluster.run(async () => {
      await client.putJson(key, [1], { metadata: { a: 1 }, ttl: 600 });
      const [item] = (await listAll(client, { prefix: key })) as [ListedValue];
      expect([item.json(), item.metadata, item.contentType]).toEqual([
        [1],
        { a: 1 },
        "application/json",
      ]);
      expect(item.expiration).toBe(item.expires as number);
      expect((await client.put(key, "2", { context: item.context })).siblings).toBe(1);
      await client.add(key, 7, { namespace: "counters" });
      const totals = await listAll(client, { prefix: key, namespace: "counters" });
      expect(totals.map((one) => one.text())).toEqual(["7"]);
    });
  });

  test("ends a page at its size, and fetches a larger value by itself", async () => {
    const client = clientOf("default");
    const prefix = "large/";
    const sizes = [VALUES_PAGE_BYTES - 1, 1, 1, VALUES_PAGE_BYTES + 1, 1];
    for (const [at, size] of sizes.entries())
      await cluster.run(() => client.put(`${prefix}${at}`, new Uint8Array(size).fill(at)));
    expect((await cluster.run(() => client.listPage({ prefix, values: true }))).keys).toHaveLength(
      2,
    );
    client.sent.length = 0;
    const all = await cluster.run(() => listAll(client, { prefix }));
    expect(all.map(({ bytes }) => [bytes.length, bytes.at(-1)])).toEqual(
      sizes.map((size, at) => [size, at]),
    );
    const gets = client.sent.filter(({ target }) => target.startsWith("/v1/kv/"));
    expect(gets.map(({ target }) => target.split("?")[0]?.at(-1))).toEqual(["3"]);
  });

  test("keeps within a rate limit", async () => {
    const client = clientOf("limited");
    const ops = Array.from(
      { length: 100 },
      (_, at) => ({ op: "put", key: `${at}`, text: "v" }) as const,
    );
    const setLimit = {
      method: "PUT" as const,
      target: `/v1/namespaces/${client.namespace}`,
      accept: [200],
      repeatable: true,
    };
    await cluster.run(async () => {
      await client.createNamespace(client.namespace);
      await client.batch(ops);
      await client.send({ ...setLimit, body: '{"requestsPerSecondPerNode":20}' });
      const first = await client.listPage({ values: true });
      expect(first.keys.length).toBeLessThanOrEqual(20);
      const startMs = cluster.nodes.clock.monotonicMs();
      expect(await listAll(client, {})).toHaveLength(100);
      expect(cluster.nodes.clock.monotonicMs() - startMs).toBeGreaterThan(4_000);
    });
  });
});

test("MessagePack carries the values as bytes", async () => {
  await cluster.run(() => clientOf("default").put("packed", "v", { metadata: 1 }));
  const headers = { accept: "application/json;q=0.5, application/msgpack" };
  const target = "/v1/keys/default?prefix=packed&values=true";
  const response = await cluster.run(() => cluster.nodes.live.fetch(target, { headers }, 0));
  expect(response.headers.get("content-type")).toBe("application/msgpack");
  expect(decode(await response.arrayBuffer())).toMatchObject({
    keys: [{ name: "packed", value: Uint8Array.of(118), metadata: 1, siblingCount: 1, size: 1 }],
    complete: true,
  });
});

test.each([[["eu", "us", "ap"]], [["eu", "us", "ap", "eu", "us", "ap"]]])(
  "100 values take one request and two round trips between the regions %j",
  async (regions) => {
    const nodes = await DistantCluster.start(regions, 200);
    await nodes.batch(
      Array.from({ length: 100 }, (_, at) => ({ op: "put", key: `${at}`, value: "dg==" })),
    );
    await nodes.pass(2_000);
    const startMs = nodes.clock.monotonicMs();
    let tookMs = 0;
    const list = async () => {
      const response = await nodes.live.fetch("/v1/keys/default?values=true", {}, 1);
      tookMs = nodes.clock.monotonicMs() - startMs;
      return (await response.json()) as { keys: { value: string }[] };
    };
    expect((await nodes.settle(list())).keys.map(({ value }) => value)).toEqual(
      Array(100).fill("dg=="),
    );
    expect(tookMs / 200).toBeLessThanOrEqual(2.3);
    await nodes.settle(nodes.live.stop());
  },
);
