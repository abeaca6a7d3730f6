/** Calls that the bound on connections has put into a batch get from whole nodes what they would get alone. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { GyreClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { BATCHING_WAYS, FORCED_BACKLOG } from "../../support/client-batching.ts";
import { ClientCluster } from "../../support/client-cluster.ts";

let cluster: ClientCluster;

beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const isBatch = ({ target }: { readonly target: string }): boolean => target.includes("/batch/");

function createLimited(client: GyreClient, name: string, perSecond: number): Promise<unknown> {
  return client.send({
    method: "PUT",
    target: `/v1/namespaces/${name}`,
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ requestsPerSecondPerNode: perSecond }),
    repeatable: true,
    accept: [200, 201],
  });
}

test("atomic writes whose batch has lost its response find their receipts, also alone", () =>
  cluster.run(async () => {
    const client = cluster.client(0, { ...FORCED_BACKLOG, atomic: true });
    let batches = 0;
    client.intercept = async (request, deliver) => {
      if (!isBatch(request)) return await deliver();
      if (++batches > 1) return new Response("", { status: 403 });
      await deliver();
      throw new TypeError("fetch failed", { cause: new Error("reset") });
    };
    const keys = ["a", "b", "c", "d"];
    // A second execution would fail the condition.
    const options = { ifNoneMatch: "*", ttl: 60, metadata: { é: 1 } };
    const written = await Promise.all(keys.map((key) => client.put(key, key, options)));
    expect(batches).toBeGreaterThan(0);
    for (const [i, key] of keys.entries())
      expect(await client.get(key)).toMatchObject({ revision: written[i]?.revision });
  }));

test("writes to a namespace that is not known to be atomic take effect once, if their node dies", () =>
  cluster.run(async () => {
    const { namespace } = cluster.client(0, { atomic: true });
    const client = cluster.client(0, { ...FORCED_BACKLOG, namespace, atomic: false });
    const other = cluster.client(0, { namespace });
    const keys = ["w", "x", "y", "z"];
    let isLost = false;
    client.intercept = async (request, deliver) => {
      if (isLost || !isBatch(request)) return await deliver();
      isLost = true;
      await deliver();
      for (const key of keys) await other.put(key, "newer");
      // Bun has sent the request again by itself, and reports only that.
      throw Object.assign(new Error("Unable to connect"), { code: "ConnectionRefused" });
    };
    await Promise.all(keys.map((key) => client.put(key, "older")));
    expect(await Promise.all(keys.map((key) => other.getText(key)))).toEqual(
      keys.map(() => "newer"),
    );
  }));

test("so do coalesced writes beside one with an idempotency key", () =>
  cluster.run(async () => {
    const client = cluster.client(0, { coalesce });
    const other = cluster.client();
    const keys = ["coalesced-a", "coalesced-b"];
    let isLost = false;
    client.intercept = async (request, deliver) => {
      if (isLost || !isBatch(request)) return await deliver();
      isLost = true;
      await deliver();
      for (const key of keys) await other.put(key, "newer");
      throw Object.assign(new Error("Unable to connect"), { code: "ConnectionRefused" });
    };
    const puts = keys.map((key) => client.put(key, "older"));
    await Promise.all([...puts, client.put("coalesced-c", "", { idempotencyKey: "own" })]);
    expect(await Promise.all(keys.map((key) => other.getText(key)))).toEqual(["newer", "newer"]);
  }));

test("a failed condition in a batch is the error of its own call", () =>
  cluster.run(async () => {
    const client = cluster.client(0, { ...FORCED_BACKLOG, atomic: true });
    await client.put("taken", "v");
    const put = (key: string) => client.put(key, "v", { ifNoneMatch: "*" }).catch((error) => error);
    expect(await Promise.all(["first", "taken", "free"].map(put))).toMatchObject([
      { siblings: 1 },
      { status: 412, reason: "exists", indeterminate: false },
      { siblings: 1 },
    ]);
    expect(client.sent.map(isBatch)).toEqual([false, false, true]);
  }));

test("writes to a namespace that is wrongly taken for atomic succeed", () =>
  cluster.run(async () => {
    const client = cluster.client(0, { ...FORCED_BACKLOG, atomic: true, namespace: "default" });
    const keys = ["a", "b", "c"];
    await Promise.all(keys.map((key) => client.put(key, key)));
    expect(await Promise.all(keys.map((key) => client.getText(key)))).toEqual(keys);
  }));

test("a burst keeps to a rate limit, and succeeds", () =>
  cluster.run(async () => {
    const client = cluster.client(0, { ...FORCED_BACKLOG, connections: 4, namespace: "limited" });
    await createLimited(client, "limited", 50);
    await cluster.sleep(3_000);
    const startMs = cluster.lockClock.nowMs();
    await Promise.all(Array.from({ length: 400 }, (_, i) => client.put(`k${i}`, "v")));
    expect(client.sent.some(isBatch)).toBe(true);
    expect(cluster.lockClock.nowMs() - startMs).toBeGreaterThan(1_000);
  }));

describe.each(BATCHING_WAYS)("%s", (way, options) => {
  const name = way.replaceAll(" ", "-");

  test("a burst far above a rate limit does not lock other programs out", () =>
    cluster.run(async () => {
      const namespace = `slow-${name}`;
      const other = cluster.client(0, { namespace, retries: 0 });
      await createLimited(other, namespace, 10);
      await cluster.sleep(3_000);
      const client = cluster.client(0, { ...options, namespace, retries: 0 });
      await Promise.allSettled(Array.from({ length: 800 }, (_, i) => client.get(`k${i}`)));
      expect(client.sent.some(isBatch)).toBe(true);
      await cluster.sleep(1_500);
      expect(await other.get("k")).toMatchObject({ status: "missing" });
    }));

  test("large values among those that were expected to be small make no large response", () =>
    cluster.run(async () => {
      const client = cluster.client(0, { ...options, namespace: "default" });
      const keys = Array.from({ length: 40 }, (_, i) => `${name}-${i}`);
      const getAll = () => Promise.all(keys.map((key) => client.getText(key)));
      await getAll();
      const value = "x".repeat(200_000);
      const writer = cluster.client(0, { namespace: "default" });
      for (const key of keys) await writer.put(key, value);
      let largest = 0;
      client.intercept = async (_, deliver) => {
        const response = await deliver();
        largest = Math.max(largest, (await response.clone().arrayBuffer()).byteLength);
        return response;
      };
      expect((await getAll()).filter((text) => text === value)).toHaveLength(keys.length);
      expect(largest).toBeGreaterThan(2 * value.length);
      expect(largest).toBeLessThan(4.1 * 2 ** 20);
    }));
});
