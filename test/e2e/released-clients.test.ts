/** The client of the previous release, against today's node. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createRequire } from "node:module";
import type { createClient, WatchEvent, WatchSync } from "../../src/client/client.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { PREVIOUS_RELEASE } from "../support/harness/versions.ts";

const NAMESPACES = {
  ledger: { kind: "atomic", transactions: true },
  exact: { kind: "atomic" },
  counted: { kind: "counters", windowSeconds: 3_600 },
};

const cluster = new ServeCluster({
  nodes: 1,
  regions: ["eu"],
  flags: ["--durability", "process"],
});

beforeAll(async () => {
  await cluster.start();
  for (const [name, settings] of Object.entries(NAMESPACES)) {
    const init = { method: "PUT", body: JSON.stringify(settings) };
    const response = await fetch(`${cluster.node(0).url}/v1/namespaces/${name}`, init);
    if (!response.ok) throw new Error(await response.text());
  }
});
afterAll(() => cluster.close());

const released = takeReleased();
const withHistory = test.skipIf(released === null);
afterAll(() => released?.remove());

// Not import(), which the test runner would transform.
const load = (path: string) =>
  createRequire(import.meta.url)(`${released?.root}src/client/${path}.ts`);
const clientOf = (namespace: string) => {
  const old: { createClient: typeof createClient } = load("client");
  return old.createClient({ endpoints: cluster.node(0).url, namespace });
};

withHistory(
  `the client of ${PREVIOUS_RELEASE} puts, gets, batches, lists and deletes in a session`,
  async () => {
    const client = clientOf("default").session();
    const prefix = "old/";
    const [first, second] = [`${prefix}a`, `${prefix}b`];
    await client.put(first, "1", { metadata: { n: 1 } });
    expect(await client.get(first)).toMatchObject({
      status: "found",
      value: { bytes: new TextEncoder().encode("1"), metadata: { n: 1 } },
    });
    await expect(client.put(first, "2", { ifNoneMatch: "*" })).rejects.toMatchObject({
      code: "precondition_failed",
    });
    const batch = await client.batch([
      { op: "put", key: second, value: btoa("2") },
      { op: "get", key: first },
    ]);
    expect(batch).toMatchObject([{ status: 204 }, { status: 200, value: btoa("1") }]);
    const names: string[] = [];
    for await (const { name } of client.list({ prefix, pageSize: 1 })) names.push(name);
    expect(names).toEqual([first, second]);
    await client.delete(first);
    expect(await client.get(first)).toMatchObject({ status: "missing" });
  },
);

withHistory(
  `concurrent updates by the client of ${PREVIOUS_RELEASE} are stored or get 412`,
  async () => {
    const client = clientOf("exact");
    const increment = (): Promise<unknown> =>
      client
        .update("count", ([value]) => String(Number(new TextDecoder().decode(value?.bytes)) + 1))
        .then(
          () => "stored",
          (error: { code?: string }) => error.code ?? error,
        );
    let stored = 0;
    // The first round races to create the key, and the second to change it.
    for (let round = 0; round < 2; round++) {
      const outcomes = await Promise.all(Array.from({ length: 20 }, increment));
      expect(outcomes.filter((one) => one !== "stored" && one !== "precondition_failed")).toEqual(
        [],
      );
      expect(outcomes).toContain("stored");
      stored += outcomes.filter((one) => one === "stored").length;
      const response = await fetch(`${cluster.node(0).url}/v1/kv/exact/count`);
      expect(await response.text()).toBe(String(stored));
    }
  },
);

withHistory(`the client of ${PREVIOUS_RELEASE} adds to, touches and takes keys`, async () => {
  const [exact, counted] = [clientOf("exact"), clientOf("counted")];
  const key = "old/stock";
  for (const client of [exact, counted])
    expect(await client.add(key, 7)).toMatchObject({ value: 7 });
  expect(await exact.touch(key, { ttl: 60 })).toMatchObject({ revision: expect.any(Number) });
  expect((await exact.take(key))?.text()).toBe("7");
  expect(await exact.take(key)).toBeUndefined();
});

withHistory(`the client of ${PREVIOUS_RELEASE} resumes a watch, and keeps a mirror`, async () => {
  const client = clientOf("default");
  const prefix = "watched/";
  const [first, second] = [`${prefix}a`, `${prefix}b`];
  await client.put(first, "1");
  const mirror = await client.mirror(prefix, { beat: 1 });
  try {
    expect(mirror.getText(first)).toBe("1");
    const state = await eventsUntilSync(client.watch({ prefix, state: true, beat: 1 }));
    expect(state).toMatchObject([{ type: "reset" }, { type: "put", key: first }, {}]);

    await client.delete(first);
    await client.put(second, "2");
    await mirror.synced();
    expect(mirror.keys()).toEqual([second]);
    const lastEventId = (state.at(-1) as WatchSync).id;
    const changes = await eventsUntilSync(client.watch({ prefix, lastEventId, beat: 1 }));
    expect(changes).toMatchObject([
      { type: "delete", key: first },
      { type: "put", key: second },
      { type: "sync" },
    ]);
  } finally {
    mirror.close();
  }
});

withHistory(
  `the client of ${PREVIOUS_RELEASE} commits transactions, and reads keys together`,
  async () => {
    const client = clientOf("ledger");
    const [from, to] = ["old/from", "old/to"];
    const transfer = () => client.transaction().add(from, -3, { min: 0 }).add(to, 3).commit();
    await client.put(from, "5");
    expect(await transfer()).toMatchObject({ ok: true, revision: expect.any(Number) });
    expect(await transfer()).toMatchObject({ ok: false, key: from });
    const swapped = await client.transact([from, to], ([first, second], transaction) => {
      transaction.put(from, second.value?.text() ?? "").put(to, first.value?.text() ?? "");
    });
    expect(swapped).toMatchObject({ ok: true });
    const balances = await client.getTogether([from, to]);
    expect(balances.map(({ value }) => value?.text())).toEqual(["3", "2"]);
  },
);

withHistory(
  `the routing client of ${PREVIOUS_RELEASE} sends requests to each member of a machine`,
  async () => {
    const machine = new ServeCluster({
      nodes: 1,
      cores: 2,
      regions: ["eu"],
      flags: ["--durability", "process", "--partitions", "16"],
    });
    try {
      await machine.start();
      const unused = new Set([machine.ownUrlOf(0, 0), machine.ownUrlOf(0, 1)]);
      const send = (url: string, init: RequestInit): Promise<Response> => {
        const { origin, pathname } = new URL(url);
        if (pathname.startsWith("/v1/kv/")) unused.delete(origin);
        return fetch(url, init);
      };
      const client = load("client").createClient({
        endpoints: machine.node(0).url,
        routing: load("routing/routing").routing,
        world: { fetch: send },
      });
      let count = 0;
      await until("requests to both members", async () => {
        const key = `key-${count++}`;
        await client.put(key, key);
        expect(await client.getText(key)).toBe(key);
        return unused.size === 0 || undefined;
      });
    } finally {
      await machine.close();
    }
  },
);

/** The last event is the first `sync`. */
async function eventsUntilSync(watch: AsyncIterable<WatchEvent>): Promise<WatchEvent[]> {
  const events: WatchEvent[] = [];
  for await (const event of watch) {
    events.push(event);
    if (event.type === "sync") break;
  }
  return events;
}
