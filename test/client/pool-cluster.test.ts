/** Calls that the bound on connections has put into a batch get from whole nodes what they would get alone. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { coalesce } from "../../src/client/coalesce/coalesce.ts";
import { FORCED_BACKLOG } from "../support/client-batching.ts";
import { ClientCluster } from "../support/client-cluster.ts";

let cluster: ClientCluster;

beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const isBatch = ({ target }: { readonly target: string }): boolean => target.includes("/batch/");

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
    await client.send({
      method: "PUT",
      target: "/v1/namespaces/limited",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ requestsPerSecondPerNode: 50 }),
      repeatable: true,
      accept: [200, 201],
    });
    await cluster.sleep(3_000);
    const startMs = cluster.lockClock.nowMs();
    await Promise.all(Array.from({ length: 400 }, (_, i) => client.put(`k${i}`, "v")));
    expect(client.sent.some(isBatch)).toBe(true);
    expect(cluster.lockClock.nowMs() - startMs).toBeGreaterThan(1_000);
  }));
