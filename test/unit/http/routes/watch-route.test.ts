import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { WatchCluster } from "../../../support/watch-cluster.ts";

let c: WatchCluster;

beforeEach(async () => {
  c = await WatchCluster.start(1);
});
afterEach(() => c.stop());

async function tokenFor(allow: readonly string[], more: object = {}) {
  const grants = [{ allow, namespace: "default", prefix: "mine:" }];
  const response = await c.send("POST", "/v1/tokens", { grants, ...more });
  return (await response.json()) as { readonly id: string; readonly token: string };
}

describe("the response", () => {
  test("is an event stream that proxies do not buffer, and HEAD opens none", async () => {
    const { status, headers, body } = await c.nodes.live.fetch("/v1/watch/default", {
      method: "HEAD",
    });
    expect([status, body]).toEqual([200, null]);
    expect(Object.fromEntries(headers)).toMatchObject({
      "content-type": "text/event-stream",
      "cache-control": "no-store",
      "x-accel-buffering": "no",
    });
    expect(await c.metric("watchers")).toBe(0);
  });

  test("is a problem for bad input", async () => {
    const { lastId } = await c.watch("");
    const queries = [
      ...["key=a&prefix=a", "key=", "beat=0", "beat=31", "beat=1.5", "state=yes", "values="],
      ...["access_token=gyre_x", `prefix=${"a".repeat(513)}`],
    ];
    const ids = ["7", "not an id", "AAAA", lastId.slice(0, -2), `B${lastId.slice(1)}`];
    const responses = await Promise.all([
      ...queries.map((query) => c.request(query)),
      ...ids.map((id) => c.request("", { id })),
    ]);
    expect(responses.map(({ status }) => status)).toEqual(responses.map(() => 400));
    expect((await c.nodes.settle(c.request("", { namespace: "none" }))).status).toBe(404);
  });

  test("fails when the host application aborts its request", async () => {
    const abort = new AbortController();
    const request = new Request(`${c.nodes.live.url}/v1/watch/default`, { signal: abort.signal });
    const response = await c.node(0).fetch(request, { isHost: true });
    abort.abort(new Error("no longer wanted"));
    await expect(response.text()).rejects.toThrow("no longer wanted");
    expect(await c.metric("watchers")).toBe(0);
  });
});

describe("a put event", () => {
  test("describes the value as a get does, and has it only on request", async () => {
    const [bare, whole] = [await c.watch(""), await c.watch("values=true")];
    const init = {
      method: "PUT",
      body: "on",
      headers: { "content-type": "text/plain", "gyre-metadata": '{"n":1.50}' },
    };
    await c.nodes.settle(
      c.nodes.live.fetch("/v1/kv/default/a%0A%C3%A4?expires=1893456000.5", init),
    );
    const { headers } = await c.send("GET", "/v1/kv/default/a%0A%C3%A4");
    await c.pass(100);
    const data = {
      key: "a\nä",
      etag: headers.get("etag"),
      size: 2,
      contentType: "text/plain",
      expiration: 1_893_456_000.5,
      metadata: { n: 1.5 },
      siblings: 1,
    };
    expect(bare.of("put")[0]?.data).toEqual(data);
    expect(whole.of("put")[0]?.data).toEqual({ ...data, value: btoa("on") });
  });

  test("has an empty value, but no large one", async () => {
    const reader = await c.watch("values=true");
    await c.put("empty", "");
    await c.put("large", "v".repeat(256 * 1024 + 1));
    await c.pass(100);
    expect(reader.of("put").map(({ data }) => data["value"])).toEqual(["", undefined]);
  });

  for (const settings of [{ kind: "atomic" }, { kind: "counters", windowSeconds: 3600 }]) {
    test(`agrees with a get in a namespace of the kind ${settings.kind}`, async () => {
      await c.send("PUT", "/v1/namespaces/kind", settings);
      const reader = await c.watch("values=true", { namespace: "kind" });
      await c.send("POST", "/v1/kv/kind/n?add=7");
      const { headers } = await c.send("GET", "/v1/kv/kind/n");
      await c.pass(100);
      const [data] = reader.of("put").map((event) => event.data);
      expect(data).toMatchObject({ value: btoa("7"), etag: headers.get("etag") });
      expect(String(data?.["revision"] ?? null)).toBe(String(headers.get("gyre-revision")));
    });
  }
});

describe("a token", () => {
  test("needs list for a prefix, and read for a key or for values", async () => {
    const queries = ["prefix=mine:", "prefix=mine:&values=true", "key=mine:a", "prefix=mine", ""];
    const statuses = async (allow: readonly string[]) => {
      const { token } = await tokenFor(allow);
      const responses = await Promise.all(queries.map((query) => c.request(query, { token })));
      return responses.map(({ status }) => status);
    };
    expect(await statuses(["list"])).toEqual([200, 403, 403, 403, 403]);
    expect(await statuses(["read"])).toEqual([403, 403, 200, 403, 403]);
    expect(await statuses(["list", "read"])).toEqual([200, 200, 200, 403, 403]);
  });

  test("that is revoked ends the stream, without the events that were queued", async () => {
    const { id, token } = await tokenFor(["list"]);
    const reader = await c.watch("prefix=mine:", { token });
    reader.pause();
    for (const key of ["mine:a", "mine:b"]) await c.put(key);
    await c.send("DELETE", `/v1/tokens/${id}`);
    reader.resume();
    await c.pass(100);
    expect(reader.news()).toEqual(["put mine:a", "end unauthorized"]);
    expect(reader.of("end")[0]?.data["status"]).toBe(401);
  });

  test("that expires ends a quiet stream at its next beat", async () => {
    const { token } = await tokenFor(["list"], { expires: c.nodes.clock.wallMs() / 1000 + 2 });
    const reader = await c.watch("prefix=mine:", { token });
    await c.pass(5_100);
    expect(reader.news()).toEqual(["end unauthorized"]);
  });

  test("that is the cluster's first ends the streams without one", async () => {
    const reader = await c.watch("");
    await tokenFor(["list"]);
    await c.put("secret");
    await c.pass(100);
    expect(reader.news()).toEqual(["end unauthorized"]);
  });
});

describe("a counter's total", () => {
  const namespace = "sales";
  const add = async (key: string, by: number) => {
    await c.send("POST", `/v1/kv/sales/${key}?add=${by}`);
    await c.pass(100);
  };
  let token: string;

  beforeEach(async () => {
    await c.send("PUT", "/v1/namespaces/sales", { kind: "counters", windowSeconds: 31_622_400 });
    const grants = [
      { allow: ["list"], namespace },
      { allow: ["read"], namespace, prefix: "open" },
    ];
    ({ token } = await tokenFor([], { grants, allowPartialPrefix: true }));
  });

  test("is in the events only of keys that the token may read", async () => {
    const reader = await c.watch("", { namespace, token });
    const shared = await c.watch("", { namespace, token });
    await add("open", 918_273_645);
    await add("a", 918_273_645);
    await add("b", 918_273_645);
    await add("a", 1);
    await add("a", -1);
    const [open, ...closed] = reader.of("put").map(({ data }) => data);
    const { headers } = await c.send("GET", "/v1/kv/sales/open");
    expect(open).toMatchObject({ etag: headers.get("etag"), size: 9 });
    expect(closed.map(({ key, size }) => `${key} ${size}`)).toEqual(["a 0", "b 0", "a 0", "a 0"]);
    expect(JSON.stringify(closed)).not.toContain("91827364");
    // Not even equal totals can be recognized.
    expect(new Set(closed.map(({ etag }) => etag)).size).toBe(4);
    expect(shared.of("put").map(({ data }) => data)).toEqual([open ?? {}, ...closed]);
    const later = await c.watch("state=true&prefix=a", { namespace, token });
    expect(later.of("put").map(({ data }) => data)).toEqual(closed.slice(-1));
  });

  test("does not show in lists, not even by its number of digits", async () => {
    await add("open", 918_273_645);
    await add("a", 918_273_645);
    const list = async (path: string) => {
      const init = { headers: { authorization: `Bearer ${token}` } };
      return await (await c.nodes.settle(c.nodes.live.fetch(path, init))).json();
    };
    const listed = (name: string, more = {}) => ({ name, expiration: expect.any(Number), ...more });
    expect(await list("/v1/keys/sales")).toEqual({
      keys: [listed("a", { size: 0 }), listed("open", { size: 9 })],
      complete: true,
    });
    const page = await list("/client/v4/accounts/any/storage/kv/namespaces/sales/keys");
    expect((page as { result: unknown }).result).toEqual([listed("a"), listed("open")]);
  });
});
