/** Counts, lists with values and `deleteAll` on three whole nodes, before and after the cluster version has risen. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { ClientCluster } from "../../support/client-cluster.ts";

const NAMES = Array.from({ length: 30 }, (_, n) => `k:${100 + n}`);
const prefix = "k:";

describe.each([false, true])("with the cluster version held: %p", (isHeld) => {
  let cluster: ClientCluster;
  beforeAll(async () => {
    cluster = await ClientCluster.start({ holdsClusterVersion: isHeld });
  });
  afterAll(() => cluster.stop());

  /** Two values are too large for a scan. */
  async function filled(tenant: string) {
    const root = cluster.client(0, { namespace: "default" });
    const client = root.with({ prefix: tenant });
    const textOf = (key: string, at: number) => key.padEnd(at % 15 === 7 ? 300_000 : 10);
    await client.batch(NAMES.map((key, at) => ({ op: "put", key, text: textOf(key, at) })));
    await cluster.sleep(500);
    return { root, client };
  }

  /** The sum of the first node's metrics with this name. */
  async function metric(name: string): Promise<number> {
    const text = await (await cluster.nodes.live.fetch("/metrics")).text();
    const lines = text.matchAll(new RegExp(`^gyre_\\w*${name}_total\\S* (\\S+)`, "gm"));
    return lines.reduce((sum, [, value]) => sum + Number(value), 0);
  }

  test("a list with values gives what gets give, and gets only the larger values", () =>
    cluster.run(async () => {
      const { client } = await filled("values:");
      const before = await metric("gets");
      const items = await Array.fromAsync(client.list({ prefix, values: true }));
      expect((await metric("gets")) - before).toBe(isHeld ? 30 : 2);
      expect(items.map(({ name }) => name)).toEqual(NAMES);
      for (const item of items) {
        const { etag, context } = item;
        expect(await client.get(item.name)).toMatchObject({ etag, context });
        expect(item.text().trim()).toBe(item.name);
      }
    }));

  test("a count stays within its client's prefix, and merges no row", () =>
    cluster.run(async () => {
      const { client } = await filled("count:");
      await filled("count;:");
      const before = await metric("list_rows");
      expect(await client.count()).toBe(30);
      expect((await metric("list_rows")) > before).toBe(isHeld);
      expect(await client.count({ start: "k:110", end: "k:115" })).toBe(5);
    }));

  test.each(["limit=1", "reverse=true", "values=true"])("a count refuses %s", (option) =>
    cluster.run(async () => {
      const response = await cluster.nodes.live.fetch(`/v1/keys/default?count=true&${option}`);
      expect(response.status).toBe(400);
    }),
  );

  test.each([
    [0, !isHeld],
    [2_100, false],
  ])("after a page that took %d ms, deletes bring its contexts: %p", (delayMs, hasContexts) =>
    cluster.run(async () => {
      const { root, client } = await filled(`delete${delayMs}:`);
      root.intercept = async ({ method }, deliver) => {
        const response = await deliver();
        if (method === "GET") await cluster.sleep(delayMs);
        return response;
      };
      const bodies: string[] = [];
      const { live } = cluster.nodes;
      const fetch = live.fetch.bind(live);
      live.fetch = async (target, init, node) => {
        if (target.startsWith("/v1/batch/")) bodies.push(await new Response(init?.body).text());
        return await fetch(target, init, node);
      };
      expect(await client.deleteAll({ prefix })).toBe(30);
      live.fetch = fetch;
      expect(bodies.join().match(/"listed"/g)?.length ?? 0).toBe(hasContexts ? 30 : 0);
      root.intercept = (_, deliver) => deliver();
      expect(await client.count({ conflict: "siblings" })).toBe(0);
    }),
  );
});
