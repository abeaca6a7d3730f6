/** Failover with the errors of Workers, browsers and proxies, and the health that clients share. */
import { beforeEach, describe, expect, test } from "bun:test";
import { inspect } from "node:util";
import { type ClientOptions, createClient, type GyreClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { SHARED_ENTRIES_MAX, sharedWith } from "../../../src/client/transport/scope.ts";
import {
  broken,
  createNet,
  EU,
  type Net,
  refusal,
  rejection,
  silent,
  stored,
  US,
  value,
} from "../../support/client-net.ts";

type Server = (target: string, init: RequestInit) => Promise<Response>;

let net: Net;
/** Each request as `eu PUT`, or `eu probe`. */
let sent: string[];

beforeEach(() => {
  net = createNet();
  sent = [];
  serve(US, node);
});

function serve(endpoint: string, server: Server): void {
  net.servers.set(endpoint, (target, init) => {
    sent.push(`${new URL(endpoint).hostname} ${target === "/readyz" ? "probe" : init.method}`);
    return server(target, init);
  });
}

/** A healthy node, on which an add goes to a counter. */
async function node(target: string, { method, body }: RequestInit): Promise<Response> {
  if (target.startsWith("/v1/namespaces/")) return Response.json({ kind: "counters" });
  if (target.startsWith("/v1/batch/")) {
    const { ops } = await new Response(body).json();
    return Response.json({ results: ops.map(() => ({ status: 204 })) });
  }
  if (method === "POST") return new Response("1");
  return await (method === "GET" ? value() : stored());
}

/** All that workerd says, whether the connection was refused or broke. */
const lost: Server = () => Promise.reject(new Error("Network connection lost."));

const page =
  (status: number, text = `error code: ${status}`): Server =>
  async () =>
    new Response(text, { status });

/** A client of its own for each call, as in a Worker. */
function fresh(options: Partial<ClientOptions> = {}): GyreClient {
  return createClient({ endpoints: [EU, US], world: net.world, ...options });
}

/** Lets a probe that no call waits for end. */
const settle = (): Promise<void> => new Promise((resolve) => setTimeout(resolve));

describe("a 5xx that is not Gyre's", () => {
  test.each([500, 501, 502, 507, 520, 521, 522, 523, 524, 530])(
    "%d makes the endpoint unhealthy",
    async (status) => {
      serve(EU, page(status));
      await fresh().get("k");
      await fresh().put("k", "v");
      expect(sent).toEqual(["eu GET", "us GET", "us PUT"]);
    },
  );

  test.each([521, 523, 525, 526, 530])("%d lets even a counter add move on", async (status) => {
    serve(EU, page(status));
    await fresh().add("n");
    expect(sent).toEqual(["eu POST", "us POST"]);
  });

  test.each([500, 502, 520, 522, 524])("%d leaves a write's outcome unknown", async (status) => {
    serve(EU, page(status));
    expect(await rejection(fresh().put("k", "v"))).toMatchObject({ status, indeterminate: true });
    expect(sent).toEqual(["eu PUT"]);
  });

  test("does not pass for a node's refusal by having a code", async () => {
    serve(EU, page(503, '{"code":"upstream_error","detail":"no answer"}'));
    expect(await rejection(fresh().add("n"))).toMatchObject({ indeterminate: true });
    expect(sent).not.toContain("us POST");
  });

  test("counts even if a raw request accepts its status", async () => {
    serve(EU, page(503));
    await fresh().send({ method: "GET", target: "/v1/cluster", repeatable: true, accept: [503] });
    await fresh().get("k");
    expect(sent).toEqual(["eu GET", "us GET"]);
  });

  test("is reported with the endpoint and the beginning of its text", async () => {
    const token = `gyre_${"ab".repeat(8)}_${"cd".repeat(20)}`;
    const head = "<!DOCTYPE html><style>p { color: red }</style><title>Origin\n\u001b down</title>";
    serve(EU, page(522, `${head}<p>Bearer ${token}</p>${"more ".repeat(9_000)}`));
    const error = await rejection(fresh({ endpoints: EU, token }).get("k"));
    expect(error.message).toContain(`${EU} responded with 522. It said: Origin down Bearer gyre_`);
    expect(error.message.length).toBeLessThan(300);
    expect(inspect(error)).not.toContain("cdcd");
  });
});

test("an unexpected success is not quoted, because it may be a stored value", async () => {
  serve(EU, page(200, "a secret"));
  expect((await rejection(fresh().put("k", "v"))).message).not.toContain("secret");
});

describe("a failure that may be a refused connection or a lost response", () => {
  const WRITES: readonly [string, string, (client: GyreClient) => Promise<unknown>][] = [
    ["put", "PUT", (client) => client.put("k", "v")],
    ["delete", "DELETE", (client) => client.delete("k")],
    ["conditional put", "PUT", (client) => client.put("k", "v", { ifNoneMatch: "*" })],
    ["batch", "POST", (client) => client.batch([{ op: "delete", key: "k" }])],
  ];

  test.each(WRITES)("a %s moves on once a probe fails too", async (_name, method, write) => {
    serve(EU, lost);
    await write(fresh());
    expect(sent).toEqual([`eu ${method}`, "eu probe", `us ${method}`]);
  });

  test.each(WRITES)("a %s to a healthy node is one request", async (_name, method, write) => {
    serve(EU, node);
    await write(fresh());
    expect(sent).toEqual([`eu ${method}`]);
  });

  test("the calls of a coalesced batch share one probe, and move on as a batch", async () => {
    serve(EU, lost);
    const client = fresh({ coalesce });
    await Promise.all(["a", "b", "c"].map((key) => client.put(key, "v")));
    expect(sent).toEqual(["eu POST", "eu probe", "us POST"]);
  });

  test.each<[string, () => Server]>([
    ["responds", () => node],
    ["is not ready", () => refusal(503, "not_ready")],
    ["is silent", () => silent(net)],
  ])("a put stays if its node %s", async (_name, probed) => {
    serve(EU, (target, init) => (init.method === "GET" ? probed() : lost)(target, init));
    expect(await rejection(fresh().put("k", "v"))).toMatchObject({ maybeSent: true });
    expect(sent).toEqual(["eu PUT", "eu probe"]);
  });

  test.each<[string, (client: GyreClient) => Promise<unknown>]>([
    ["a counter add", (client) => client.add("n")],
    ["a batch with a counter add", (client) => client.batch([{ op: "add", key: "n", by: 1 }])],
    [
      "a raw request",
      (client) => client.send({ method: "POST", target: "/x", repeatable: false, accept: [200] }),
    ],
  ])("%s is never sent twice", async (_name, write) => {
    serve(EU, lost);
    expect(await rejection(write(fresh()))).toMatchObject({ maybeSent: true });
    expect(sent.filter((each) => each.endsWith("POST"))).toEqual(["eu POST"]);
  });

  test("a resent write that fails its condition is indeterminate", async () => {
    serve(EU, lost);
    serve(US, refusal(412, "precondition_failed"));
    const error = await rejection(fresh().put("k", "v", { ifNoneMatch: "*" }));
    expect(error).toMatchObject({ status: 412, indeterminate: true });
  });

  test("a strict client resends nothing", async () => {
    serve(EU, lost);
    await rejection(fresh({ writeFailover: "strict" }).put("k", "v"));
    expect(sent).toEqual(["eu PUT"]);
    expect(() => fresh({ writeFailover: "never" as "strict" })).toThrow(TypeError);
  });

  test("an abort ends the wait for the probe", async () => {
    const abort = new AbortController();
    serve(EU, (target, init) => {
      if (init.method === "PUT") return lost(target, init);
      abort.abort("enough");
      return new Promise(() => undefined);
    });
    expect(await fresh().put("k", "v", { signal: abort.signal }).catch(String)).toBe("enough");
  });
});

test.each<[string, Server]>([
  ["Node", broken],
  ["Bun", () => Promise.reject(Object.assign(new Error("closed"), { code: "ECONNRESET" }))],
  ["Deno", () => Promise.reject(new TypeError("error sending request for url: connection closed"))],
  [
    "any runtime, after the headers,",
    async () => new Response(new ReadableStream({ pull: (body) => body.error(new Error("lost")) })),
  ],
])("a response that %s knows to be lost is not probed for", async (_name, server) => {
  serve(EU, server);
  expect(await rejection(fresh().put("k", "v"))).toMatchObject({ maybeSent: true });
  expect(sent).toEqual(["eu PUT"]);
});

describe("the health of endpoints", () => {
  const UNREPEATABLE: readonly [string, (client: GyreClient) => Promise<unknown>][] = [
    ["PUT", (client) => client.put("k", "v")],
    ["POST", (client) => client.add("n")],
  ];

  beforeEach(async () => {
    serve(EU, lost);
    await fresh().get("k");
    sent = [];
  });

  test("is not shared with a client that has another fetch or clock", async () => {
    const { fetch, nowMs } = net.world;
    await fresh({ world: { ...net.world, fetch: fetch?.bind(null) as typeof fetch & {} } }).get(
      "k",
    );
    await fresh({ world: { ...net.world, nowMs: nowMs?.bind(null) as () => number } }).get("k");
    expect(sent).toEqual(["eu GET", "us GET", "eu GET", "us GET"]);
  });

  test.each(UNREPEATABLE)("keeps a %s away until a probe has succeeded", async (method, write) => {
    const writeLater = async (): Promise<void> => {
      net.pass(60_000);
      await Promise.all([write(fresh()), write(fresh())]);
      await settle();
    };
    await writeLater();
    serve(EU, node);
    await writeLater();
    await writeLater();
    const away = ["eu probe", `us ${method}`, `us ${method}`];
    expect(sent).toEqual([...away, ...away, `eu ${method}`, `eu ${method}`]);
  });

  test("lets writes return once a get has succeeded", async () => {
    serve(EU, node);
    net.pass(5_000);
    await fresh().get("k");
    await fresh().put("k", "v");
    expect(sent).toEqual(["eu GET", "eu PUT"]);
  });

  test("keeps a refused add from a node that is still down", async () => {
    serve(US, (target, init) => {
      serve(US, node);
      return (init.method === "POST" ? refusal(503, "overloaded") : node)(target, init);
    });
    await fresh().add("n");
    expect(sent).toEqual(["us POST", "eu probe", "us POST"]);
  });

  test("leaves a refused add the time to return from a black hole", async () => {
    serve(EU, silent(net));
    serve(US, () => {
      serve(US, node);
      return refusal(503, "overloaded", {}, { "retry-after": "1" })();
    });
    await fresh().add("n");
    expect(sent).toEqual(["us POST", "eu probe", "us POST"]);
  });

  test("prefers a node that refuses requests to one that is down", async () => {
    serve(US, refusal(503, "overloaded"));
    await rejection(fresh({ retries: 0 }).get("k"));
    serve(US, node);
    await fresh().put("k", "v");
    expect(sent).toEqual(["us GET", "us PUT"]);
  });

  test("makes the failure of a write certain if all are still down", async () => {
    serve(US, lost);
    await rejection(fresh({ retries: 0 }).get("k"));
    expect(await rejection(fresh().add("n"))).toMatchObject({ maybeSent: false });
    expect(sent.filter((each) => each.endsWith("POST"))).toEqual([]);
  });

  test("lets writes return to nodes that take more than half of the timeout", async () => {
    serve(US, lost);
    await rejection(fresh({ retries: 0 }).get("k"));
    const distant: Server = (target, init) => {
      net.pass(160);
      return init.signal?.aborted ? Promise.reject(init.signal.reason) : node(target, init);
    };
    for (const endpoint of [EU, US]) serve(endpoint, distant);
    const client = fresh({ timeoutMs: 300 });
    expect(await rejection(client.put("k", "v"))).toMatchObject({ maybeSent: false });
    await settle();
    sent = [];
    await client.put("k", "v");
    expect(sent).toEqual(["eu PUT"]);
  });

  test("is used and informed by watches", async () => {
    serve(US, page(522));
    await fresh().watch({ retries: 0 }).next().catch(String);
    expect(sent).toEqual(["us GET", "eu GET"]);
    serve(US, node);
    await fresh({ endpoints: [US, "http://ap:1"], retries: 0 })
      .get("k")
      .catch(String);
    expect(net.calls.at(-1)).toBe("http://ap:1");
  });

  test("is bounded", () => {
    const scope = {};
    const shared = sharedWith<object>("objects");
    const entryOf = (i: number): object => shared(scope, `http://node-${i}`, () => ({}));
    const entries = Array.from({ length: SHARED_ENTRIES_MAX + 1 }, (_, i) => entryOf(i));
    expect(entryOf(1)).toBe(entries[1] as object);
    expect(entryOf(0)).not.toBe(entries[0] as object);
  });
});
