/** Sliding sessions: touches that write nothing, and updates and transactions beside touches. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { GyreClient } from "../../../src/client/contract/types.ts";
import { ClientCluster, ROUND_TRIP_MS, type WatchedClient } from "../../support/client-cluster.ts";
import { broken } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
let held: ClientCluster;
const namespace = "sessions";

async function start(holdsClusterVersion: boolean): Promise<ClientCluster> {
  const started = await ClientCluster.start({ holdsClusterVersion });
  await started.run(async () => {
    const client = started.client();
    await client.ensureNamespace(namespace, { kind: "atomic", transactions: true });
    await client.ensureNamespace("renewing", {
      kind: "atomic",
      transactions: true,
      defaultTtlSeconds: 500,
    });
    await started.sleep(3_000);
  });
  return started;
}

beforeAll(async () => {
  [cluster, held] = [await start(false), await start(true)];
});
afterAll(async () => {
  await cluster.stop();
  await held.stop();
});

const claim = (name: string, body: (client: WatchedClient) => Promise<void>) =>
  test(name, () => cluster.run(() => body(cluster.client(0, { namespace }))));
const claimHeld = (name: string, body: (client: WatchedClient) => Promise<void>) =>
  test(name, () => held.run(() => body(held.client(0, { namespace }))));
const slide = { ttl: 1800, ifTtlBelow: 1500 };

async function expiryOf(client: GyreClient, key: string): Promise<number | null | undefined> {
  const got = await client.get(key);
  return got.status === "found" ? got.value.expires : undefined;
}

/** Runs `body` while two other regions touch the keys, each at this interval. */
async function besideTouches<T>(
  keys: readonly string[],
  everyMs: number,
  body: () => Promise<T>,
): Promise<T> {
  const clients = [1, 2].map((first) => cluster.client(first, { namespace }));
  const touches: Promise<unknown>[] = [];
  let isDone = false;
  const sliding = (async () => {
    for (let i = 0; !isDone; i++, await cluster.sleep(everyMs))
      for (const key of keys) touches.push((clients[i % 2] as GyreClient).touch(key, slideAlways));
  })();
  try {
    await cluster.sleep(10 * everyMs);
    return await body();
  } finally {
    isDone = true;
    await sliding;
    await Promise.all(touches);
  }
}
const slideAlways = { ttl: 1800 };

async function touchesOnlyBelowThreshold(client: WatchedClient): Promise<void> {
  const { etag, revision } = await client.put("a", "1", { ttl: 1600 });
  const kept = { etag, revision, expires: await expiryOf(client, "a") };
  expect<unknown>(await client.touch("a", slide)).toEqual(kept);
  expect(await client.getAndTouch("a", slide)).toMatchObject(kept);
  const touched = await client.touch("a", { ttl: 1800, ifTtlBelow: 1700 });
  expect(touched?.revision).toBeGreaterThan(revision as number);
  const again = await client.getAndTouch("a", { ttl: 3600, ifTtlBelow: 1900 });
  expect(again?.expires).toBeGreaterThan((touched?.expires as number) + 1700);
  expect(again?.text()).toBe("1");
  await client.put("forever", "1");
  expect(await client.touch("forever", slide)).toMatchObject({ expires: null });
  expect(await client.touch("none", slide)).toBeUndefined();
  expect(await client.getAndTouch("none", slide)).toBeUndefined();
}

describe("ifTtlBelow", () => {
  claim("a touch changes the key only below the threshold", touchesOnlyBelowThreshold);
  claimHeld("so it does before the cluster version has risen", touchesOnlyBelowThreshold);

  claim("reading and sliding takes one round trip, from each region in turn", async (client) => {
    await client.put("near", "1", { ttl: 1800 });
    await cluster.sleep(1_000);
    for (const first of [0, 1, 2, 0, 1, 2]) {
      const reader = cluster.client(first, { namespace });
      const startMs = cluster.nodes.clock.monotonicMs();
      expect((await reader.getAndTouch("near", slide))?.text()).toBe("1");
      expect(cluster.nodes.clock.monotonicMs() - startMs).toBeLessThan(1.5 * ROUND_TRIP_MS);
      expect(reader.sent).toHaveLength(1);
    }
  });

  claim("of concurrent touches below the threshold, one writes", async (client) => {
    await client.put("crowd", "1", { ttl: 60 });
    const touches = [0, 1, 2].map((i) => cluster.client(i, { namespace }).touch("crowd", slide));
    expect(new Set((await Promise.all(touches)).map((one) => one?.revision)).size).toBe(1);
  });

  claim("a get in a batch sees the write between it and a needless touch", async (client) => {
    const { etag } = await client.put("batch", "1", { ttl: 1800 });
    const results = await client.batch([
      { op: "touch", key: "batch", ...slide },
      { op: "put", key: "batch", text: "2" },
      { op: "get", key: "batch" },
    ]);
    expect([results[0]?.etag, results[2]?.text()]).toEqual([etag as string, "2"]);
  });

  claim("conditions count, and an own idempotency key repeats the result", async (client) => {
    await client.put("keyed", "1", { ttl: 1800 });
    const refused = await reasonOf(client.touch("keyed", { ...slide, ifMatch: '"1"' }));
    expect(refused).toMatchObject({ status: 412 });
    const keyed = { ...slide, idempotencyKey: "once" };
    const first = await client.touch("keyed", keyed);
    await client.put("keyed", "2", { ttl: 60 });
    expect(await client.touch("keyed", keyed)).toEqual(first);
    const other = await reasonOf(client.touch("keyed", { ...keyed, ifTtlBelow: 1 }));
    expect(other).toMatchObject({ code: "idempotency_mismatch" });
  });

  claim("a wrong threshold is refused", async (client) => {
    const refusalOf = (ifTtlBelow: number) => reasonOf(client.touch("a", { ttl: 5, ifTtlBelow }));
    expect(await refusalOf(-1)).toMatchObject({ status: 400 });
    expect(await refusalOf(Number.NaN)).toBeInstanceOf(TypeError);
    const target = `/v1/kv/${namespace}/a?take=true&ifTtlBelow=5`;
    expect((await cluster.nodes.live.fetch(target, { method: "POST" })).status).toBe(400);
  });
});

describe("an update", () => {
  claim("runs its function once beside 50 touches a second", async (client) => {
    await client.putJson("busy", 0, { ttl: 60 });
    let calls = 0;
    await besideTouches(["busy"], 20, async () => {
      for (let i = 0; i < 3; i++)
        await client.updateJson<number>("busy", (n = 0) => {
          calls++;
          return n + 1;
        });
    });
    expect([calls, await client.getJson<number>("busy")]).toEqual([3, 3]);
  });

  claim("keeps the expiry that the key has at its commit, unless given one", async (client) => {
    for (const [before, ttl] of [
      [60, 900],
      [0, 900],
      [60, 0],
      [0.5, 900],
    ] as const) {
      await client.putJson("kept", 0, { ttl: before });
      const expiries: unknown[] = [];
      await client.updateJson("kept", async () => {
        expiries.push((await client.touch("kept", { ttl }))?.expires);
        await cluster.sleep(1_000);
        return 1;
      });
      expect(expiries).toEqual([await expiryOf(client, "kept")]);
    }
    await client.updateJson("kept", () => client.touch("kept", { ttl: 5 }), { ttl: 0 });
    expect(await expiryOf(client, "kept")).toBeNull();
  });

  claim("renews the expiry in a namespace with a default TTL", async () => {
    const client = cluster.client(0, { namespace: "renewing" });
    await client.putJson("k", 0);
    const expiries: number[] = [];
    await client.updateJson("k", async () =>
      expiries.push((await client.touch("k", { ttl: 5 }))?.expires as number),
    );
    expect(expiries).toHaveLength(1);
    expect(await expiryOf(client, "k")).toBeGreaterThan((expiries[0] as number) + 490);
  });

  const writes: Record<string, (client: GyreClient, key: string) => Promise<unknown>> = {
    "a put of the same value": (client, key) => client.putJson(key, 0),
    "new metadata": (client, key) => client.putJson(key, 0, { metadata: 1 }),
    "a delete and the same value": (client, key) =>
      client.delete(key).then(() => client.putJson(key, 0)),
    "an expiry": (client, key) => client.touch(key, { ttl: 0.5 }).then(() => cluster.sleep(1_000)),
  };
  for (const [key, write] of Object.entries(writes)) {
    claim(`starts again after ${key}, also among touches, and so does transact`, async (client) => {
      let calls = 0;
      const disturb = async (): Promise<number> => {
        if (calls++ % 2 === 1) return 1;
        await client.touch(key, slideAlways);
        await write(client, key);
        await client.touch(key, slideAlways);
        return 1;
      };
      await client.putJson(key, 0);
      await client.updateJson(key, disturb);
      await client.putJson(key, 0);
      await client.transact([key], async (_, tx) => tx.putJson("elsewhere", await disturb()));
      expect(calls).toBe(4);
    });
  }

  claim("deletes past a touch, but not with an ETag of the caller's", async (client) => {
    const { etag } = await client.putJson("own", 0);
    let calls = 0;
    const remove = async (): Promise<null> => {
      calls++;
      await client.touch("own", slideAlways);
      return null;
    };
    const refused = await reasonOf(client.updateJson("own", remove, { ifMatch: etag as string }));
    expect(refused).toMatchObject({ status: 412 });
    await client.updateJson("own", remove);
    expect([calls, await client.getJson("own")]).toEqual([2, undefined]);
  });

  claim("takes effect once if its response is lost, and a touch follows", async (client) => {
    await client.putJson("lost", 0, { ttl: 60 });
    const other = cluster.client(1, { namespace });
    client.onNextWrite((deliver) =>
      deliver()
        .then(() => other.touch("lost", slideAlways))
        .then(broken),
    );
    await client.updateJson<number>("lost", (n = 0) => n + 1);
    expect(await client.getJson<number>("lost")).toBe(1);
  });
});

describe("transact", () => {
  claim("runs its function once while all of its keys are touched", async (client) => {
    const keys = ["x", "y", "z"];
    for (const key of keys) await client.put(key, "0", { ttl: 60 });
    let calls = 0;
    // More often than a read takes, so that no two reads agree on the revisions.
    const results = await besideTouches(keys, ROUND_TRIP_MS / 2, async () => [
      await client.transact(keys, (_, tx) => tx.put("x", `${++calls}`).add("y")),
      await client.transact(keys, (_, tx) => tx.put("x", `${++calls}`).check("none", "*")),
    ]);
    expect(results).toMatchObject([{ ok: true }, { ok: false, key: "none" }]);
    expect([calls, await client.getText("x"), await client.getText("y")]).toEqual([2, "1", "1"]);
  });

  claim("keeps the expiries at its commit, also if given those that it read", async (client) => {
    const keys = ["p", "q", "r"] as const;
    for (const key of keys) await client.put(key, "1", { ttl: 60 });
    const expiries: unknown[] = [];
    await client.transact(keys, async ([, q], tx) => {
      for (const key of keys) expiries.push((await client.touch(key, slideAlways))?.expires);
      tx.put("p", "2").put("q", "2", { expires: q.value?.expires }).put("r", "2", { ttl: 0 });
    });
    const after = await Promise.all(keys.map((key) => expiryOf(client, key)));
    expect<unknown>(after).toEqual([expiries[0], expiries[1], null]);
  });

  for (const [when, isHeld] of [
    ["after", false],
    ["before", true],
  ] as const) {
    test(`keeps or renews an expiry ${when} the cluster version has risen`, () => {
      const one = isHeld ? held : cluster;
      return one.run(async () => {
        for (const [name, gainSeconds] of [
          [namespace, 0],
          ["renewing", 400],
        ] as const) {
          const client = one.client(0, { namespace: name });
          await client.put("t", "1", { ttl: 100 });
          const before = (await expiryOf(client, "t")) as number;
          await client.transact(["t"], (_, tx) => tx.put("t", "2"));
          expect(((await expiryOf(client, "t")) as number) - before).toBeCloseTo(gainSeconds, -1);
        }
      });
    });
  }
});

claimHeld(
  "a node that cannot ignore touches yet refuses to, and the client does without",
  async (client) => {
    const refusals: number[] = [];
    // As if the read had gone to a node that has heard of the new cluster version.
    client.intercept = async (_, deliver) => {
      const response = await deliver();
      if (!response.ok) refusals.push(response.status);
      const headers = new Headers(response.headers);
      headers.set("gyre-touches", "ignorable");
      headers.set("gyre-default-ttl", "0");
      return new Response(response.body, { status: response.status, headers });
    };
    await client.putJson("early", 0, { ttl: 60 });
    const expires = await expiryOf(client, "early");
    await client.updateJson("early", () => 1);
    await client.transact(["early"], (_, tx) => tx.add("early"));
    expect(refusals).toEqual([409, 409]);
    expect([await client.getText("early"), await expiryOf(client, "early")]).toEqual([
      "2",
      expires,
    ]);
  },
);
