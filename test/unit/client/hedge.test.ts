/** Which requests also go to a second server while the first is silent, and what the caller then learns. */
import { describe, expect, test } from "bun:test";
import type { GyreClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { HeldNet } from "../../support/client-held.ts";
import { broken, refusal, stored, value } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

const GET = "GET /v1/kv/default/k";
const ADD = "POST /v1/kv/default/k?add=1";
const LOOKUP = "GET /v1/namespaces/default";
const json = (body: object) => () => Promise.resolve(Response.json(body));
const atomic = json({ kind: "atomic" });
const sum = () => Promise.resolve(new Response("7"));
const dropped = refusal(409, "receipt_dropped", { horizonMs: 1_000 });

/** The requests 0 and 2 are open copies of the write. */
async function hedged<T>(write: (client: GyreClient) => Promise<T>) {
  const net = new HeldNet({ atomic: true });
  const result = write(net.client).catch((error: unknown) => error);
  await net.failProbes();
  await net.at(1).respond(atomic);
  return { net, result };
}

describe("a get", () => {
  test("asks the next server after a second, and later calls prefer the one that responded", async () => {
    const net = new HeldNet();
    const got = net.client.getText("k");
    await net.pass(999);
    expect(net.lines).toEqual([`eu ${GET}`]);
    await net.pass(1);
    expect([net.at(1).line, net.at(0).signal.aborted]).toEqual([`us ${GET}`, false]);
    await net.at(1).respond(value);
    expect([await got, net.at(0).signal.aborted]).toEqual(["v", true]);
    void net.client.put("k", "v");
    await net.pass(2_000);
    expect(net.lines.slice(2)).toEqual(["us PUT /v1/kv/default/k"]);
    await net.at(2).respond(stored);
  });

  test("takes a late response of the first server, which keeps its place", async () => {
    const net = new HeldNet();
    const got = net.client.getText("k");
    await net.pass(1_000);
    await net.at(0).respond(value);
    expect([await got, net.at(1).signal.aborted]).toEqual(["v", true]);
    void net.client.get("k");
    await net.pass(0);
    expect(net.at(2).line).toBe(`eu ${GET}`);
  });

  test.each([
    [3, ["eu", "us", "ap"]],
    [1, ["eu", "us"]],
    [0, ["eu"]],
  ])("with %d retries asks each of %p once, and keeps its deadline", async (retries, hosts) => {
    const net = new HeldNet({ retries });
    const error = reasonOf(net.client.get("k", { timeoutMs: 4_000 }));
    for (let second = 0; second < 2; second++) await net.pass(1_000);
    expect(net.lines).toEqual(hosts.map((host) => `${host} ${GET}`));
    await net.pass(2_000);
    expect(await error).toMatchObject({ name: "GyreConnectionError" });
    expect(net.requests.map(({ signal }) => signal.aborted)).toEqual(hosts.map(() => true));
  });

  test("passes over a server that is down, and waits for the first after a refusal", async () => {
    const net = new HeldNet();
    const got = net.client.getText("k");
    await net.pass(1_000);
    await net.at(1).respond(broken);
    await net.at(2).respond(refusal(401, "unauthorized"));
    await net.at(0).respond(value);
    expect([await got, net.requests.length]).toEqual(["v", 3]);
  });

  test("is not hedged while its body arrives", async () => {
    const net = new HeldNet();
    const got = net.client.getText("k");
    const { readable, writable } = new TransformStream();
    await net.pass(0);
    await net.at(0).respond(() => Promise.resolve(new Response(readable)));
    await net.pass(5_000);
    await writable.close();
    expect([await got, net.requests.length]).toEqual(["", 1]);
  });

  test("keeps the stream that won, and aborts the one that began with it", async () => {
    const net = new HeldNet();
    const got = net.client.getStream("k");
    await net.pass(1_000);
    await Promise.all([net.at(1).respond(value), net.at(0).respond(value)]);
    expect(await new Response((await got)?.body).text()).toBe("v");
    expect(net.requests.map(({ signal }) => signal.aborted)).toEqual([true, false]);
  });

  test("of a session continues with the token of the response that won", async () => {
    const net = new HeldNet();
    const session = net.client.session("before");
    const got = session.get("k");
    await net.pass(1_000);
    const headers = { "gyre-session": "after" };
    await net.at(1).respond(() => Promise.resolve(new Response("v", { headers })));
    await got;
    expect([net.at(1).headers.get("gyre-session"), session.token]).toEqual(["before", "after"]);
  });

  test("is hedged in a coalesced batch, without the batch's writes", async () => {
    const net = new HeldNet({ coalesce });
    const got = net.client.getText("k");
    const next = net.client.put("k", "v");
    const other = net.client.put("other", "v");
    await net.pass(1_000);
    await net.at(2).respond(value);
    expect(net.lines).toEqual([
      "eu POST /v1/batch/default",
      "eu GET /readyz",
      `us ${GET}`,
      "us PUT /v1/kv/default/k",
    ]);
    await net.at(3).respond(stored);
    await net.at(0).respond(json({ results: [{ status: 404 }, { status: 204 }] }));
    await Promise.all([next, other]);
    expect(await got).toBe("v");
  });
});

test("a page of a list is hedged like a get", async () => {
  const net = new HeldNet();
  const page = net.client.listPage();
  await net.pass(1_000);
  await net.at(1).respond(json({ keys: [], complete: true }));
  expect([(await page).complete, net.at(1).line]).toEqual([true, "us GET /v1/keys/default"]);
});

test("a plain put is never hedged, but after a failed probe the next one goes elsewhere", async () => {
  const net = new HeldNet();
  void net.client.put("a", "v");
  await net.pass(1_001);
  await net.pass(749);
  void net.client.put("b", "v");
  await net.pass(1);
  void net.client.put("c", "v");
  await net.pass(0);
  expect(net.lines.map((line) => line.replace(" PUT /v1/kv/default/", " "))).toEqual([
    "eu a",
    "eu b",
    "us c",
  ]);
});

describe("the load", () => {
  test("on a slow cluster grows by a tenth", async () => {
    const net = new HeldNet();
    for (let call = 0; call < 100; call++) {
      const first = net.requests.length;
      const got = net.client.get("k");
      await net.pass(1_500);
      await net.at(first).respond(value);
      await got;
    }
    expect(net.requests.length).toBeGreaterThanOrEqual(115);
    expect(net.requests.length).toBeLessThanOrEqual(120);
  });

  test("of a paused server moves on, however many calls it holds", async () => {
    const net = new HeldNet();
    const all = Array.from({ length: 50 }, () => net.client.getText("k"));
    await net.pass(1_000);
    // The budget allows ten hedges. The first one that wins shows that the server has failed.
    expect(net.requests).toHaveLength(60);
    await net.at(50).respond(value);
    await net.pass(100);
    await Promise.all(net.requests.slice(51).map((each) => each.respond(value)));
    expect(net.requests).toHaveLength(100);
    expect(new Set(await Promise.all(all))).toEqual(new Set(["v"]));
  });
});

describe("a dated write", () => {
  const issued = { idempotencyKey: "job", issuedMs: 1_800_000_000_000 };

  test.each([
    ["gyre-write-id", {}],
    ["gyre-issued", issued],
  ])("goes with the same %s to the server that says it is atomic", async (header, options) => {
    const net = new HeldNet();
    const added = net.client.add("k", 1, options);
    await net.failProbes();
    await net.pass(1_000);
    await net.at(2).respond(atomic);
    expect(net.lines).toEqual([`eu ${ADD}`, `us ${LOOKUP}`, `ap ${LOOKUP}`, `ap ${ADD}`]);
    expect(net.at(3).headers.get(header)).toBe(net.at(0).headers.get(header) ?? "missing");
    await net.at(3).respond(sum);
    expect([(await added).value, net.at(0).signal.aborted]).toEqual([7, true]);
  });

  test.each(["counters", "plain", undefined])("stays alone if the kind is %p", async (kind) => {
    const net = new HeldNet({ atomic: true });
    const added = net.client.add("k");
    await net.failProbes();
    await net.at(1).respond(json({ kind }));
    await net.pass(3_000);
    await net.at(0).respond(sum);
    await added;
    expect(net.lines).toEqual([`eu ${ADD}`, `us ${LOOKUP}`]);
  });

  test("ends its lookup when the first server responds", async () => {
    const net = new HeldNet();
    const added = net.client.add("k");
    await net.failProbes();
    await net.at(0).respond(sum);
    await added;
    await net.pass(1_000);
    expect([net.requests.length, net.at(1).signal.aborted]).toEqual([2, true]);
  });

  test("is not dated again beside an open attempt, and its outcome stays unknown", async () => {
    const { net, result } = await hedged((client) => client.add("k"));
    for (const [index, response] of [dropped, atomic].entries())
      await net.at(2 + index).respond(response);
    await net.at(0).respond(broken);
    await net.at(-1).respond(dropped);
    expect(await result).toMatchObject({ code: "receipt_dropped", indeterminate: true });
    const ids = net.requests.flatMap(({ headers }) => headers.get("gyre-write-id") ?? []);
    expect(new Set(ids).size).toBe(1);
  });

  test("is dated again once every attempt was refused", async () => {
    const { net, result } = await hedged((client) => client.add("k"));
    await net.at(2).respond(dropped);
    await net.at(0).respond(dropped);
    expect(net.at(-1).headers.get("gyre-write-id")).toMatch(/\.1\.1001$/);
    await net.at(-1).respond(sum);
    expect(await result).toMatchObject({ value: 7 });
  });

  test("remembers that one attempt may be stored when the other is refused", async () => {
    const { net, result } = await hedged((client) => client.put("k", "v"));
    await net.at(2).respond(refusal(500, "internal", { indeterminate: true }));
    await net.at(0).respond(dropped);
    expect(await result).toMatchObject({ code: "receipt_dropped", indeterminate: true });
  });

  test("takes a 412 at once, because its receipt holds for the open attempt too", async () => {
    const { net, result } = await hedged((client) => client.put("k", "v", { ifNoneMatch: "*" }));
    await net.at(2).respond(refusal(412, "precondition_failed"));
    expect(await result).toMatchObject({ status: 412, indeterminate: false });
  });

  test("in a batch is not reported as refused beside an open attempt", async () => {
    const { net, result } = await hedged((client) => client.batch([{ op: "take", key: "k" }]));
    await net.at(2).respond(json({ results: [{ status: 503, error: { code: "overloaded" } }] }));
    expect(await result).toMatchObject([{ error: { indeterminate: true } }]);
  });

  test("ends all its attempts when the caller aborts", async () => {
    const stop = new AbortController();
    const { net, result } = await hedged((client) => client.add("k", 1, { signal: stop.signal }));
    stop.abort("enough");
    await net.pass(5_000);
    expect(await result).toBe("enough");
    expect(net.requests.map(({ signal }) => signal.aborted)).toEqual([true, false, true]);
  });
});

test.each<[string, (client: GyreClient) => Promise<unknown>]>([
  ["a put of unknown kind", (client) => client.put("k", "v", { namespace: "other" })],
  ["an undated write", (client) => client.add("k", 1, { idempotencyKey: "job" })],
  ["a put of a stream", (client) => client.put("k", new Blob(["v"]).stream())],
  [
    "a raw request",
    (client) => client.send({ method: "GET", target: "/", repeatable: true, accept: [200] }),
  ],
])("%s is not hedged", async (_name, call) => {
  const net = new HeldNet({ atomic: true });
  const error = reasonOf(call(net.client));
  await net.pass(5_000);
  expect(net.requests).toHaveLength(1);
  await net.at(0).respond(refusal(400, "bad_request"));
  await error;
});
