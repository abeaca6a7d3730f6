/** Contention alone never makes a limiter throw. A limiter of its own for each call stands for a request of a Worker. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";
import { ClientCluster, type WatchedClient } from "../../support/client-cluster.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const nowMs = () => cluster.nodes.clock.wallMs();
const times = <T>(length: number, act: (i: number) => Promise<T>) =>
  Promise.all(Array.from({ length }, (_, i) => act(i)));
const limiterOf = (
  algorithm: "fixed" | "sliding",
  limit: number,
  client = cluster.client(),
  windowSeconds = 60,
) => createRateLimiter(client, { algorithm, prefix: "limit:", limit, windowSeconds, nowMs });
const used = async (key: string) => 1000 - (await limiterOf("sliding", 1000).peek(key)).remaining;
const writesOf = ({ sent }: WatchedClient) =>
  sent.flatMap(({ method, isRead }) => (isRead ? [] : [method]));

/** Its requests take 400 ms, so a call has time for 25 of them. */
function distant(node: number): WatchedClient {
  const client = cluster.client(node);
  client.intercept = (_request, deliver) => deliver().finally(() => cluster.sleep(400));
  return client;
}

/** A client before each of whose writes `rival` has its turn. */
function outrun(rival: () => Promise<unknown>): WatchedClient {
  const client = cluster.client();
  client.intercept = async ({ isRead }, deliver) => {
    if (!isRead) await rival();
    return await deliver();
  };
  return client;
}

function problem(status: number, code: string, rest: object = {}): Promise<Response> {
  const headers = { "content-type": "application/problem+json" };
  return Promise.resolve(new Response(JSON.stringify({ code, ...rest }), { status, headers }));
}

claim("a burst of distant sliding limiters is decided exactly, with one write each", async () => {
  const clients = Array.from({ length: 40 }, (_, i) => distant(i));
  const results = await times(40, (i) => limiterOf("sliding", 30, clients[i]).limit("burst"));
  const remaining = results.flatMap((result) => (result.allowed ? [result.remaining] : []));
  expect(remaining.sort((a, b) => a - b)).toEqual(Array.from({ length: 30 }, (_, i) => i));
  expect(clients.flatMap(writesOf)).toEqual(clients.map(() => "POST"));
  await times(30, (i) => limiterOf("sliding", 30, distant(i)).refund("burst"));
  expect(await used("burst")).toBe(0);
});

claim("a refusal that the log shows writes nothing", async () => {
  await limiterOf("sliding", 1).limit("full");
  const client = cluster.client();
  expect((await limiterOf("sliding", 1, client).limit("full")).allowed).toBe(false);
  expect(writesOf(client)).toEqual([]);
});

claim("calls that share a write are decided although a rival precedes each write", async () => {
  const rival = limiterOf("sliding", 200);
  let rivals = 0;
  const client = outrun(async () => {
    if ((await rival.limit("group")).allowed) rivals++;
  });
  const limiter = limiterOf("sliding", 200, client);
  const results = await times(300, () => limiter.limit("group"));
  const allowed = results.filter((result) => result.allowed);
  expect([allowed.length + rivals, await used("group")]).toEqual([200, 200]);
  expect(new Set(allowed.map(({ remaining }) => remaining)).size).toBe(allowed.length);
  expect(writesOf(client).length).toBeLessThan(40);
});

claim("two sliding windows that begin on one key in a burst both count all", async () => {
  const limiter = (i: number) => limiterOf("sliding", 50, distant(i), i % 2 === 0 ? 61 : 62);
  await times(60, (i) => limiter(i).limit("two"));
  expect(await times(2, async (i) => (await limiter(i).peek("two")).remaining)).toEqual([20, 20]);
});

claim("an add whose response is lost counts once", async () => {
  const client = cluster.client();
  client.onNextWrite((deliver) => deliver().then(() => Promise.reject(new TypeError("reset"))));
  expect(await limiterOf("sliding", 5, client).limit("lost")).toMatchObject({ remaining: 4 });
  expect([writesOf(client), await used("lost")]).toEqual([["POST", "POST"], 1]);
});

claim("an add that may have counted is not followed by a swap", async () => {
  const client = cluster.client();
  client.onNextWrite(async (deliver) => {
    await deliver();
    client.onNextWrite(() => problem(409, "quota_exceeded"));
    throw new TypeError("reset");
  });
  const error = await reasonOf(limiterOf("sliding", 5, client).limit("unknown"));
  expect([error, await used("unknown")]).toMatchObject([{ indeterminate: true }, 1]);
});

claim("after a 409 a sliding limiter swaps once, and then adds again", async () => {
  const client = cluster.client();
  const limiter = limiterOf("sliding", 5, client);
  client.onNextWrite(() => problem(409, "quota_exceeded"));
  for (const remaining of [4, 3]) expect(await limiter.limit("once")).toMatchObject({ remaining });
  expect(writesOf(client)).toEqual(["POST", "PUT", "POST"]);
});

claim("a sliding limiter reports an add that is refused as invalid", async () => {
  const client = cluster.client();
  client.onNextWrite(() => problem(400, "bad_request"));
  const error = await reasonOf(limiterOf("sliding", 5, client).limit("invalid"));
  expect([error, writesOf(client)]).toMatchObject([{ code: "bad_request" }, ["POST"]]);
});

claim("a limiter adds again when it loses the swap that follows a 409", async () => {
  const rival = limiterOf("sliding", 1000);
  const client = outrun(() => rival.limit("refused"));
  const { intercept } = client;
  client.onNextWrite(() => {
    client.intercept = intercept;
    return problem(409, "quota_exceeded");
  });
  await limiterOf("sliding", 1000, client).limit("refused");
  expect([writesOf(client), await used("refused")]).toEqual([["POST", "PUT", "POST"], 3]);
});

claim("a limiter that reaches no node throws", async () => {
  for (const algorithm of ["fixed", "sliding"] as const) {
    const client = cluster.client();
    client.intercept = () => Promise.reject(new TypeError("fetch failed"));
    const error = await reasonOf(limiterOf(algorithm, 5, client).limit("away"));
    expect(error).toMatchObject({ name: "GyreConnectionError" });
  }
});

claim("a burst is decided in a fixed window that is shorter than a round trip", async () => {
  const results = await times(40, (i) => limiterOf("fixed", 99, distant(i), 0.2).limit("short"));
  expect(results.filter(({ allowed }) => allowed)).toHaveLength(40);
});

claim("a busy fixed window is reset, and gets back a lost expiry", async () => {
  const plain = cluster.client();
  await plain.add("limit:busy", 1);
  const busy = outrun(() => plain.add("limit:busy", 1));
  const limiter = limiterOf("fixed", 1000, busy);
  expect((await limiter.limit("busy")).allowed).toBe(true);
  expect(await plain.get("limit:busy")).toMatchObject({ value: { expires: expect.any(Number) } });
  await limiter.reset("busy");
  expect(await plain.getText("limit:busy")).toBeUndefined();
});

test("a burst far above the key's room for receipts is counted exactly", async () => {
  const small = await ClientCluster.start({ receipts: { lifeMs: 120_000, max: 2 } });
  const counts = async () => {
    const options = {
      prefix: "limit:",
      limit: 99,
      windowSeconds: 60,
      nowMs: () => small.nodes.clock.wallMs(),
    };
    const counted = (["fixed", "sliding"] as const).map((algorithm) =>
      times(40, async () => {
        const limiter = createRateLimiter(small.client(), { algorithm, ...options });
        return 99 - (await limiter.limit(algorithm)).remaining;
      }),
    );
    const store = createRateLimitStore({ client: small.client(), prefix: "small:" });
    store.init({ windowMs: 60_000 });
    counted.push(times(40, async () => (await store.increment("store")).totalHits));
    return await Promise.all(counted);
  };
  try {
    for (const each of await small.run(counts))
      expect(each.sort((a, b) => a - b)).toEqual(Array.from({ length: 40 }, (_, i) => i + 1));
  } finally {
    await small.stop();
  }
});
