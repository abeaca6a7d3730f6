import { afterAll, afterEach, describe, expect, test } from "bun:test";
import { LARGE_VALUE_BYTES, LONG_PAUSE_MS } from "../../../../src/core/base/limits.ts";
import { CHANNEL_CHECK_MS, CHANNEL_HUNG_MS } from "../../../../src/env/local-channel.ts";
import {
  type Call,
  READER_SILENCE_MS,
  type Reply,
  StripedCluster,
} from "../../../support/striped-cluster.ts";

const TIMEOUT_MS = 5_000;
const LARGE = "0123456789".repeat(90_000);
const CLOUDFLARE = "/client/v4/accounts/a/storage/kv/namespaces/default";
const JSON_TYPE = { "content-type": "application/json" };

const machine = await StripedCluster.start();
const { cluster, channel } = machine;
const NAMESPACES = {
  atomic: { kind: "atomic" },
  counters: { kind: "counters", windowSeconds: 86_400 },
  users: { partitionKey: { delimiter: ":", depth: 1 } },
  audited: { auditWrites: true },
};
for (const [name, settings] of Object.entries(NAMESPACES)) {
  const body = JSON.stringify(settings);
  const made = await machine.send(0, `/v1/namespaces/${name}`, { headers: JSON_TYPE, body });
  if (made.status !== 201) throw new Error(made.text);
}
await cluster.pass(3_000);

afterEach(async () => {
  machine.diskFaults.clear();
  channel.thaw(0);
  channel.thaw(1);
  await cluster.pass(200);
});
afterAll(() => cluster.settle(cluster.live.stop()));

async function pathOfSecond(prefix: string, namespace = "default"): Promise<string> {
  return `/v1/kv/${namespace}/${await machine.keyOfSecond(namespace, prefix)}`;
}

/** By how much `act` raises a metric at the two members. */
async function rise(name: string, act: () => Promise<unknown>): Promise<number[]> {
  const read = async () => [await machine.metric(0, name), await machine.metric(1, name)];
  const before = await read();
  await act();
  return (await read()).map((value, at) => value - (before[at] ?? 0));
}

/** Without what differs between two requests to one node. */
function comparable({ status, headers, text }: Reply): unknown {
  const unique = ["x-request-id", "server-timing", "gyre-context", "gyre-session"];
  const fields = [...headers].map(([name, value]) =>
    unique.includes(name) ? name : [name, value],
  );
  return { status, fields, text: text.replace(headers.get("x-request-id") ?? "", "") };
}

function batch(at: number, namespace: string, ops: readonly object[], more: Call["headers"] = {}) {
  const call = {
    method: "POST",
    headers: { ...JSON_TYPE, ...more },
    body: JSON.stringify({ ops }),
  };
  return machine.send(at, `/v1/batch/${namespace}`, call);
}

function resultsOf({ text }: Reply): { status: number; [field: string]: unknown }[] {
  return JSON.parse(text).results;
}

function chunked(text: string): ReadableStream<Uint8Array> {
  return new Response(text).body as ReadableStream<Uint8Array>;
}

describe("a request for another member's key", () => {
  test("is served and counted once, by the home member, which gives a put one dot", async () => {
    const path = await pathOfSecond("once");
    const put = () => machine.send(0, path, { body: "v" });
    expect(await rise('http_requests_total{operation="put",status="2xx"}', put)).toEqual([0, 1]);
    const got = await machine.send(2, `${path}?conflict=siblings&consistency=all`);
    expect([got.text, got.headers.get("gyre-siblings")]).toEqual(["v", "1"]);
  });

  test("is not executed if it expects another cluster, and otherwise names the cluster", async () => {
    const path = await pathOfSecond("cluster");
    const expecting = (id: string) => ({ headers: { "gyre-cluster": id } });
    const refused = await machine.send(0, path, { ...expecting("f".repeat(32)), body: "v" });
    expect([refused.status, JSON.parse(refused.text).code]).toEqual([503, "other_cluster"]);
    const id = refused.headers.get("gyre-cluster") ?? "";
    const missing = await machine.send(0, path, expecting("any"));
    const put = await machine.send(0, path, { ...expecting(id), body: "v" });
    expect([missing.status, put.status]).toEqual([404, 204]);
    expect([missing, put].map(({ headers }) => headers.get("gyre-cluster"))).toEqual([id, id]);
  });

  test("gets the response that the home member gives to its own clients", async () => {
    const key = await machine.keyOfSecond("default", "same");
    const path = `/v1/kv/default/${key}`;
    const large = await pathOfSecond("large");
    const headers = { "gyre-metadata": "%7B%22a%22%3A%22%C3%A4%22%7D", "content-type": "text/x" };
    const { headers: written } = await machine.send(0, path, { headers, body: "välue" });
    await machine.send(0, large, { body: LARGE });
    await cluster.pass(100);
    const binding = { "gyre-binding": "default" };
    const requests: [string, Call, number][] = [
      [path, {}, 200],
      [`/v1/kv/default?key=${key}&consistency=all`, { headers: { "gyre-session": "new" } }, 200],
      [path, { method: "HEAD" }, 200],
      [path, { headers: { origin: "https://app.example", range: "bytes=1-2" } }, 206],
      [path, { headers: { "if-none-match": written.get("etag") ?? "" } }, 304],
      [path, { headers: { authorization: "Bearer gyre_wrong" } }, 401],
      [path, { info: { isHttps: true } }, 401],
      [path, { info: { isHttp10: true } }, 401],
      [path, { info: { addressOf: () => "192.0.2.7" } }, 401],
      [path, { headers: { "x-forwarded-for": "192.0.2.7" } }, 401],
      [path, { headers: { host: "192.0.2.1" } }, 401],
      [`${path}?ttl=5`, {}, 400],
      [path, { headers: { "if-none-match": "*" }, body: "other" }, 412],
      [`${path}?add=1`, { method: "POST" }, 405],
      [await pathOfSecond("absent"), {}, 404],
      [large, {}, 200],
      [large, { headers: { range: "bytes=5-800000" } }, 206],
      [`${CLOUDFLARE}/values/${key}`, {}, 200],
      [`${CLOUDFLARE}/metadata/${key}`, {}, 200],
      [`/${key}`, { headers: binding }, 200],
      [`/${key}?expiration_ttl=1`, { headers: binding, body: "v" }, 400],
    ];
    const sendAll = async (): Promise<void> => {
      for (const [target, call, status] of requests) {
        const passed = await machine.send(0, target, call);
        expect([target, passed.status]).toEqual([target, status]);
        expect(comparable(passed)).toEqual(comparable(await machine.send(1, target, call)));
      }
    };
    expect(await rise("sibling_requests_served_total", sendAll)).toEqual([0, requests.length]);
  });

  test("keeps the reason phrase, which is all that a Worker learns of an error", async () => {
    const key = await machine.keyOfSecond("default", "phrase");
    const statusLine = { statusMessage: "" };
    const call = { headers: { "gyre-binding": "default" }, body: "v", info: { statusLine } };
    await machine.send(0, `/${key}?expiration_ttl=1`, call);
    expect(statusLine.statusMessage).toContain("expiration_ttl");
  });

  test("is refused for its origin before it is passed, and audited with its client's address", async () => {
    const path = await pathOfSecond("k", "audited");
    const foreign = { headers: { origin: "https://other.example" }, body: "v" };
    expect((await machine.send(0, path, foreign)).status).toBe(403);
    const info = { addressOf: () => "127.0.2.7" };
    await machine.send(0, path, { body: "v", info });
    expect(machine.audits.at(-1)).toMatchObject({ address: "127.0.2.7" });
  });

  test("goes where its partition key points", async () => {
    const user = await machine.keyOfSecond("users", "u", ":");
    const putAll = async (): Promise<void> => {
      for (let i = 0; i < 8; i++) await machine.send(0, `/v1/kv/users/${user}${i}`, { body: "v" });
    };
    expect(await rise("sibling_requests_passed_total", putAll)).toEqual([8, 0]);
  });

  test("shares one message with the others of its turn", async () => {
    const path = await pathOfSecond("turn");
    await machine.send(0, `${path}?stale=60`);
    const before = channel.writes;
    const gets = Array.from({ length: 20 }, () => machine.begin(0, `${path}?stale=60`));
    await cluster.settle(Promise.all(gets));
    expect(channel.writes - before).toBe(2);
  });

  test("counts once if it is a resent add, whichever member takes each copy", async () => {
    const key = await machine.keyOfSecond("counters", "n");
    const headers = { "gyre-write-id": `lane.1.${Math.floor(cluster.clock.wallMs())}` };
    const add = { method: "POST", headers };
    for (const at of [0, 1, 0]) {
      expect((await machine.send(at, `/v1/kv/counters/${key}?add=5`, add)).text).toBe("5");
    }
    const unannounced = { ...add, body: chunked("") };
    expect((await machine.send(0, `/v1/kv/counters/${key}?add=5`, unannounced)).text).toBe("5");
    for (const at of [0, 1]) await batch(at, "counters", [{ op: "add", key, by: 2 }], headers);
    expect((await machine.send(0, `/v1/kv/counters/${key}`)).text).toBe("7");
  });
});

describe("a streamed response", () => {
  test("crosses the channel only as fast as its client reads, and ends if that stops", async () => {
    const path = await pathOfSecond("paced");
    await machine.send(0, path, { body: LARGE });
    const response = await cluster.settle(machine.begin(0, path));
    const reader = (response.body as ReadableStream<Uint8Array>).getReader();
    const before = channel.bytes;
    await cluster.settle(reader.read());
    await cluster.pass(1_000);
    expect(channel.bytes - before).toBeLessThan(1.1 * LARGE_VALUE_BYTES);
    const closed = reader.closed.catch(() => "broken");
    await cluster.pass(READER_SILENCE_MS);
    expect(await cluster.settle(closed)).toBe("broken");
  });

  test("outlasts a short hang of the home member", async () => {
    const path = await pathOfSecond("patient");
    await machine.send(0, path, { body: LARGE });
    const text = (await cluster.settle(machine.begin(0, path))).text();
    channel.freeze(1);
    await cluster.pass(2 * CHANNEL_HUNG_MS);
    channel.thaw(1);
    expect((await cluster.settle(text)) === LARGE).toBe(true);
  });
});

describe("the stale= entry of a key", () => {
  type Write = (key: string) => Promise<unknown>;
  const kv = (key: string): string => `/v1/kv/default/${key}`;
  const cloudflareBulk = (key: string): Call => ({ body: JSON.stringify([{ key, value: "new" }]) });
  const WRITES: [string, Write][] = [
    ["a put", (key) => machine.send(0, kv(key), { body: "new" })],
    ["a delete", (key) => machine.send(0, kv(key), { method: "DELETE" })],
    ["a large put", (key) => machine.send(0, kv(key), { body: LARGE })],
    ["a chunked put", (key) => machine.send(0, kv(key), { body: chunked("new") })],
    ["a batch", (key) => batch(0, "default", [{ op: "delete", key }])],
    ["a bulk write", (key) => machine.send(0, `${CLOUDFLARE}/bulk`, cloudflareBulk(key))],
    [
      "a restore",
      () =>
        machine.send(0, `/v1/cluster/backup/records?restore=${"a".repeat(32)}`, {
          method: "POST",
          body: "",
        }),
    ],
  ];

  test.each(WRITES)("is gone when %s through another member has ended", async (name, write) => {
    const key = await machine.keyOfSecond("default", name.replaceAll(" ", "-"));
    const get = (at: number) => machine.send(at, `${kv(key)}?stale=3600`);
    await machine.send(1, kv(key), { body: "old" });
    await get(0);
    expect((await get(1)).headers.get("age")).toBe("0");
    // A slow channel must hold the response back.
    channel.delayMs = 40;
    await write(key);
    const { headers } = await get(1);
    channel.delayMs = 0;
    expect(headers.get("age")).toBeNull();
  });

  test("is gone after a hang in which the home member's queue had no room for its eviction", async () => {
    const [key, other] = [await pathOfSecond("missed"), await pathOfSecond("queued")];
    await machine.send(1, `${key}?stale=3600`);
    channel.freeze(1);
    await machine.send(0, other, { body: chunked("v") });
    await cluster.pass(CHANNEL_HUNG_MS);
    const filler = new Uint8Array(17 * 1024 * 1024);
    machine.members[0]?.call(1, 15, filler, 0, { silenceMs: 60_000 }).catch(() => undefined);
    await machine.send(0, key, { body: "new" });
    channel.thaw(1);
    await cluster.pass(10);
    expect((await machine.send(1, `${key}?stale=3600`)).text).toBe("new");
  });

  test("serves Cloudflare's bulk get through another member", async () => {
    const key = await machine.keyOfSecond("default", "bulk");
    await machine.send(0, kv(key), { body: "v" });
    await machine.send(0, `${kv(key)}?stale=60`);
    const body = JSON.stringify({ keys: [key], cacheTtl: 60 });
    const call = { method: "POST", headers: { "gyre-binding": "default" }, body };
    const get = async (): Promise<void> =>
      expect(JSON.parse((await machine.send(0, "/bulk/get", call)).text)).toEqual({ [key]: "v" });
    expect(await rise("stale_cache_hits_total", get)).toEqual([0, 1]);
  });

  test("is not kept by a member that stands in for the home member", async () => {
    const path = await pathOfSecond("fallback");
    machine.diskFaults.set(1, "a test");
    await cluster.pass(200);
    const get = () => machine.send(0, `${path}?stale=60`);
    expect(await rise("sibling_fallbacks_total", get)).toEqual([1, 0]);
    expect((await get()).headers.get("age")).toBeNull();
  });
});

describe("a batch", () => {
  const keys = Array.from({ length: 40 }, (_, number) => `item${number}`);

  test("is split by stripe, and has the results that a single node gives", async () => {
    const large = await machine.keyOfSecond("default", "large-item");
    const puts = [...keys, large].map((key) => {
      const value = key === large ? LARGE : `value of ${key}`;
      return { op: "put", key, value: btoa(value), metadata: { key } };
    });
    let session = "";
    const [passed = 0] = await rise("sibling_operations_passed_total", async () => {
      const written = await batch(0, "default", puts, { "gyre-session": "new" });
      expect(resultsOf(written).map(({ status }) => status)).toEqual(puts.map(() => 204));
      session = written.headers.get("gyre-session") ?? "";
    });
    expect(passed > 10 && passed < 30).toBe(true);
    await cluster.pass(100);
    const gets = [...keys, large, "absent", ""].map((key) => ({ op: "get", key }));
    const read = async (at: number) =>
      resultsOf(await batch(at, "default", gets, { "gyre-session": session })).map(
        ({ context: _context, acks: _acks, ...result }) => result,
      );
    expect(await read(0)).toEqual(await read(2));
  });

  test("runs the operations on an atomic key in order", async () => {
    const key = await machine.keyOfSecond("atomic", "ordered");
    const ops = [
      { op: "put", key, value: btoa("1") },
      { op: "add", key, by: 2 },
      { op: "put", key, value: btoa("9"), ifNoneMatch: "*" },
      { op: "take", key },
      { op: "get", key },
    ];
    const run = async (): Promise<void> =>
      expect(resultsOf(await batch(0, "atomic", ops))).toMatchObject([
        { status: 204 },
        { status: 200, number: 3 },
        { status: 412 },
        { status: 200, value: btoa("3") },
        { status: 404 },
      ]);
    expect(await rise("sibling_operations_passed_total", run)).toEqual([5, 0]);
  });

  test("starts nothing on a key after a write whose home member hung", async () => {
    const key = await machine.keyOfSecond("atomic", "unsettled");
    channel.freeze(1);
    const ops = [1, 2].map((by) => ({ op: "add", key, by }));
    expect(resultsOf(await batch(0, "atomic", ops))).toMatchObject([
      { status: 503, error: { indeterminate: true } },
      { status: 503, error: { indeterminate: false } },
    ]);
    channel.thaw(1);
    await cluster.pass(200);
    expect((await machine.send(0, `/v1/kv/atomic/${key}`)).status).toBe(404);
  });
});

describe("when the home member", () => {
  async function timed(path: string, call?: Call): Promise<Reply & { tookMs: number }> {
    const startMs = cluster.clock.monotonicMs();
    const reply = await machine.send(0, path, call);
    return { ...reply, tookMs: cluster.clock.monotonicMs() - startMs };
  }

  test("hangs, a get is repeated here, and later requests do not wait", async () => {
    const path = await pathOfSecond("hung");
    channel.freeze(1);
    const first = await timed(path);
    const [put, get] = [await timed(path, { body: "v" }), await timed(path)];
    expect([first.status, put.status, get.text]).toEqual([404, 204, "v"]);
    expect(first.tookMs).toBeLessThan(2 * CHANNEL_HUNG_MS);
    expect(put.tookMs + get.tookMs).toBeLessThan(CHANNEL_CHECK_MS);
  });

  test("hangs with a put, that is indeterminate in time, and never hides a later write", async () => {
    const path = await pathOfSecond("late");
    channel.freeze(1);
    const lost = await timed(path, { body: "old" });
    expect([lost.status, JSON.parse(lost.text).indeterminate]).toEqual([503, true]);
    expect(lost.tookMs).toBeLessThanOrEqual(TIMEOUT_MS + CHANNEL_CHECK_MS);
    expect((await machine.send(0, path, { body: "new" })).status).toBe(204);
    channel.thaw(1);
    await cluster.pass(1_000);
    expect((await machine.send(0, `${path}?conflict=siblings`)).text).toBe("new");
  });

  test("declines a put that has waited, this member takes it, with one dot", async () => {
    const path = await pathOfSecond("declined");
    channel.freeze(1);
    const put = machine.begin(0, path, { body: "v" });
    await cluster.pass(1_000);
    channel.thaw(1);
    expect((await cluster.settle(put)).status).toBe(204);
    expect((await machine.send(0, path)).headers.get("gyre-siblings")).toBe("1");
  });

  test("misses its quorum, its own response comes by the deadline of the request", async () => {
    const path = await pathOfSecond("quorum");
    for (const other of [2, 3]) cluster.silent.add(other);
    channel.freeze(1);
    cluster.clock.after(300, () => channel.thaw(1));
    const { text, tookMs } = await timed(`${path}?consistency=all`, { body: "v" });
    cluster.silent.clear();
    expect(JSON.parse(text).acks).toMatchObject({ primary: 1, of: 3 });
    expect(tookMs).toBeLessThanOrEqual(TIMEOUT_MS + CHANNEL_CHECK_MS);
    await cluster.pass(3_000);
  });

  test("gets a request late, that time counts once against the client's timeout", async () => {
    const path = await pathOfSecond("counted");
    for (const other of [2, 3]) cluster.silent.add(other);
    channel.freeze(1);
    cluster.clock.after(300, () => channel.thaw(1));
    const call = { body: "v", headers: { "gyre-timeout": "1250" } };
    const { status, tookMs } = await timed(`${path}?consistency=all`, call);
    cluster.silent.clear();
    await cluster.pass(3_000);
    expect(status).toBe(503);
    expect(tookMs).toBeGreaterThan(900);
    expect(tookMs).toBeLessThan(1_250);
  });

  test("has used up the client's timeout, the put is refused and stores nothing", async () => {
    const path = await pathOfSecond("used-up");
    channel.freeze(1);
    cluster.clock.after(700, () => channel.thaw(1));
    const { status, text } = await timed(path, { body: "v", headers: { "gyre-timeout": "750" } });
    expect([status, JSON.parse(text).code]).toEqual([503, "overloaded"]);
    await cluster.pass(1_000);
    expect((await machine.send(0, path)).status).toBe(404);
  });

  test("gets an atomic write that may predate a pause of this member, it refuses it", async () => {
    const path = await pathOfSecond("paused", "atomic");
    machine.firstSleptMs = 2 * LONG_PAUSE_MS;
    const put = machine.begin(0, path, { method: "DELETE" });
    machine.firstSleptMs = 0;
    const response = await cluster.settle(put);
    expect([response.status, await response.text()]).toEqual([
      503,
      expect.stringContaining("long pause"),
    ]);
    await cluster.pass(3_000);
  });

  // The last test: the home member stays down.
  test("learns that the client has hung up before it begins a download, nothing fails", async () => {
    const large = await pathOfSecond("abandoned");
    await machine.send(0, large, { body: LARGE });
    channel.freeze(1);
    const underWay = machine.begin(0, large, { info: { isGone: () => true } });
    await cluster.pass(2 * CHANNEL_CHECK_MS);
    channel.thaw(1);
    const response = await cluster.settle(underWay);
    expect(response.status).toBe(200);
    await response.body?.cancel();
  });

  test("dies, only a write that was passed fails, and a download is broken off", async () => {
    const path = await pathOfSecond("dead");
    const large = await pathOfSecond("broken");
    await machine.send(0, large, { body: LARGE });
    const download = await cluster.settle(machine.begin(0, large));
    channel.freeze(1);
    const underWay = [machine.begin(0, path, { body: "v" }), machine.begin(0, path)];
    await cluster.pass(10);
    channel.kill(1);
    const responses = await cluster.settle(Promise.all(underWay));
    expect(responses.map(({ status }) => status)).toEqual([503, 404]);
    await expect(download.text()).rejects.toThrow();
    expect((await machine.send(0, path, { body: "v" })).status).toBe(204);
    const got = await batch(0, "default", [{ op: "get", key: path.split("/").at(-1) }]);
    expect(resultsOf(got)).toMatchObject([{ status: 200 }]);
  });
});
