/** Short timeouts, the time that a retry needs, timers, and the budgets that clients share. */
import { expect, spyOn, test } from "bun:test";
import { createRequester } from "../../../src/client/calls/requester.ts";
import { createClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { realTimers, systemWorld } from "../../../src/client/transport/system-world.ts";
import { HeldNet } from "../../support/client-held.ts";
import { createNet, EU, ready, refusal, rejection, US, value } from "../../support/client-net.ts";

test.each([
  ["responds to", "eu"],
  ["fails", "us"],
])("after a short timeout, a node that %s a probe leaves %s in first place", async (how, first) => {
  const held = new HeldNet({ retries: 0 });
  if (how !== "fails") held.net.onProbe = ready();
  const error = rejection(held.client.get("k", { timeoutMs: 50 }));
  for (const delayMs of [25, 25, 750]) await held.pass(delayMs);
  expect((await error).name).toBe("GyreConnectionError");
  void held.client.get("k");
  await held.pass(0);
  expect(held.at(1).line).toBe(`${first} GET /v1/kv/default/k`);
});

test("a hedge does not end the attempt of a call with a short timeout", async () => {
  const held = new HeldNet();
  const got = held.client.getText("k", { timeoutMs: 100 });
  await held.pass(80);
  await held.at(0).respond(value);
  expect([await got, held.at(0).headers.get("gyre-timeout")]).toEqual(["v", "100"]);
});

test.each([
  [5_500, 2],
  [9_500, 1],
  [100, 2],
])("a put that is refused after %d ms makes %d attempts", async (ms, attempts) => {
  const held = new HeldNet();
  held.net.onProbe = ready("reached");
  held.client.put("k", "v").catch(() => undefined);
  await held.pass(ms);
  await held.at(0).respond(refusal(503, "overloaded"));
  expect(held.requests).toHaveLength(attempts);
});

test("a write with a long timeout is hedged once a healthy node would have responded", async () => {
  const held = new HeldNet({ timeoutMs: 600_000 });
  held.net.onProbe = ready("reached");
  void held.client.add("k");
  for (let second = 0; second < 6; second++) await held.pass(1_000);
  expect(held.requests).toHaveLength(1);
  await held.pass(1_000);
  expect(held.at(1).line).toBe("us GET /v1/namespaces/default");
});

test("after an unknown outcome, contention is retried at the same node and does not clear it", async () => {
  const net = createNet();
  net.servers.set(EU, refusal(503, "quorum_not_reached", { indeterminate: true }));
  net.servers.set(US, refusal(503, "quorum_not_reached", { contended: true }));
  const client = createClient({ endpoints: [EU, US], world: net.world });
  const error = await rejection(client.put("k", "v", { idempotencyKey: "once" }));
  expect(error).toMatchObject({ contended: true, indeterminate: true });
  expect(net.calls).toEqual([EU, US, US, US]);
});

test("new clients share the retry budget of their cluster, and of no other", async () => {
  const net = createNet();
  for (const endpoint of [EU, US]) net.servers.set(endpoint, refusal(503, "overloaded"));
  const get = (endpoints: string) =>
    rejection(createClient({ endpoints, world: net.world }).get("k"));
  for (let call = 0; call < 100; call++) await get(EU);
  expect(net.calls.length).toBeLessThanOrEqual(120);
  await get(US);
  expect(net.calls.filter((each) => each === US)).toHaveLength(4);
});

test.each([{}, { coalesce }, { connections: 2 }])(
  "finished calls keep no timer: %p",
  async (more) => {
    const fetch = async (_url: string, { method, body }: RequestInit): Promise<Response> => {
      if (method === "GET") return await value();
      const { ops } = await new Response(body).json();
      return Response.json({ results: ops.map(() => ({ status: 404 })) });
    };
    const client = createClient({ endpoints: [EU, US], world: { fetch }, ...more });
    // On a busy machine the timer of the queue may fire, and is then not cleared.
    const fired = new Set<unknown>();
    const noteFiring = (act: () => void, delayMs: number) => {
      const timer = setTimeout(() => {
        fired.add(timer);
        act();
      }, delayMs);
      return timer;
    };
    const set = spyOn(realTimers, "setTimeout").mockImplementation(noteFiring as typeof setTimeout);
    const clear = spyOn(realTimers, "clearTimeout");
    const signals = spyOn(AbortSignal, "timeout");
    try {
      await Promise.all(Array.from({ length: 20 }, (_, i) => client.get(`k${i}`)));
      const cleared = new Set<unknown>(clear.mock.calls.map(([timer]) => timer));
      const timers = set.mock.results.filter((_, i) => Number(set.mock.calls[i]?.[1]) > 1);
      expect(timers.length).toBeGreaterThan(0);
      const ended = cleared.union(fired);
      expect(timers.filter((timer) => !ended.has(timer.value))).toHaveLength(0);
      expect(signals).not.toHaveBeenCalled();
    } finally {
      for (const spy of [set, clear, signals]) spy.mockRestore();
    }
  },
);

test("an application's fake timers do not time out a request in flight", async () => {
  const client = createClient({ endpoints: EU, retries: 0, world: { fetch: () => value() } });
  const set = spyOn(globalThis, "setTimeout");
  try {
    await client.get("k");
    expect(set).not.toHaveBeenCalled();
  } finally {
    set.mockRestore();
  }
});

test("a browser's write does not fail where a proxy's CORS policy refuses Gyre-Timeout", async () => {
  const world = { ...systemWorld(), chance: () => 0 };
  const link = { world, headers: {}, scope: {}, hasGivenFetch: true, onHeaders: () => undefined };
  const options = { ...link, endpoints: [EU], timeoutMs: 10_000, retries: 1, isStrict: false };
  const asked: boolean[] = [];
  const requester = createRequester(options, (attempt) => {
    const { endpoint, takesTimeout = false } = attempt.plan;
    asked.push(takesTimeout);
    const headers = new Headers({ "gyre-timeout": "5000" });
    const response = { status: 204, headers, body: new Uint8Array(), endpoint, hidesHeaders: true };
    // The proxy answers preflights itself, and passes the node's responses on.
    if (takesTimeout) attempt.onError(new TypeError("Failed"));
    else attempt.onResponse(response);
  });
  for (const repeatable of [false, false, true])
    await requester.send({ method: "PUT", target: "/", repeatable, accept: [204] });
  expect(asked).toEqual([false, false, true, false]);
});

test("an update that times out during its backoff cancels that timer", async () => {
  const signals: (AbortSignal | undefined)[] = [];
  const timeouts: AbortController[] = [];
  const world = {
    nowMs: () => 0,
    timeout: () => (timeouts[timeouts.push(new AbortController()) - 1] as AbortController).signal,
    sleep: (_: number, signal?: AbortSignal) => {
      signals.push(signal);
      queueMicrotask(() => timeouts.at(-1)?.abort());
      return new Promise<void>(() => undefined);
    },
    fetch: async (_: string, { method }: RequestInit) =>
      method === "GET"
        ? new Response("1", { headers: { "gyre-siblings": "1", etag: '"1"' } })
        : Response.json(
            { type: "/docs#precondition_failed", code: "precondition_failed" },
            { status: 412 },
          ),
  };
  const error = await rejection(createClient({ endpoints: EU, world }).update("k", () => "2"));
  expect(error).toMatchObject({ contended: true });
  expect(signals.map((signal) => signal?.aborted)).toEqual([true]);
});
