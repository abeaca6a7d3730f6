import { beforeEach, describe, expect, test } from "bun:test";
import { inspect } from "node:util";
import { createClient, type GyreClient } from "../../../src/client/client.ts";
import { GyreConnectionError } from "../../../src/client/contract/errors.ts";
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
import { createHttpWorld, type HttpWorld } from "../../support/http-world.ts";

let net: Net;
let client: GyreClient;

beforeEach(() => {
  net = createNet();
  client = createClient({ endpoints: [EU, US], world: net.world });
});

test.each([Number.POSITIVE_INFINITY, 30 * 86_400_000])(
  "a call may have all the time there is: %d ms",
  async (timeoutMs) => {
    const fetch = async (_url: string, init: RequestInit): Promise<Response> => {
      await new Promise((resolve) => setTimeout(resolve, 20));
      init.signal?.throwIfAborted();
      return await value();
    };
    const patient = createClient({ endpoints: EU, timeoutMs, world: { fetch } });
    expect((await patient.get("k")).status).toBe("found");
  },
);

test("an access token is sent with each request and appears in no error", async () => {
  const token = `gyre_${"ab".repeat(8)}_${"cd".repeat(20)}`;
  const sent: unknown[] = [];
  net.servers.set(EU, (_target, init) => {
    sent.push(new Headers(init.headers).get("authorization"));
    return value();
  });
  await createClient({ endpoints: EU, token, world: net.world }).get("k");
  expect(sent).toEqual([`Bearer ${token}`]);
  const damaged = createClient({ endpoints: EU, token: `${token}\u2026`, world: net.world });
  const error = await damaged.get("k").catch((thrown: unknown) => thrown);
  expect(inspect(error)).toContain("gyre_abababababababab_...");
  expect(inspect(error)).not.toContain("cdcd");
});

describe("several servers", () => {
  test("the first server is used while it responds", async () => {
    net.servers.set(EU, value).set(US, value);
    await client.get("k");
    await client.get("k");
    expect(net.calls).toEqual([EU, EU]);
  });

  test("an unreachable server is skipped at once, and for a while afterwards", async () => {
    net.servers.set(US, value);
    await client.get("k");
    await client.get("k");
    expect(net.calls).toEqual([EU, US, US]);
    expect(net.sleptMs).toBe(0);
    net.nowMs += 5_001;
    net.servers.set(EU, value);
    await client.get("k");
    expect(net.calls.at(-1)).toBe(EU);
  });

  test("a put fails over when a stalled server times out reading its body", async () => {
    net.servers.set(EU, refusal(408, "request_timeout")).set(US, stored);
    await client.put("k", "v");
    expect(net.calls).toEqual([EU, US]);
  });

  test("failover to a healthy server costs no retry budget", async () => {
    net.servers.set(US, value);
    const gets = await Promise.allSettled(Array.from({ length: 50 }, () => client.get("k")));
    expect(gets.filter(({ status }) => status === "rejected")).toEqual([]);
  });

  test.each([502, 503, 504])(
    "a server that answers %d is passed over for a while",
    async (status) => {
      net.servers.set(EU, refusal(status, "quorum_not_reached")).set(US, value);
      for (let i = 0; i < 100; i++) await client.get("k");
      expect(net.calls.filter((each) => each === EU)).toHaveLength(1);
    },
  );

  test("a server that hangs gets its share of the timeout, then the next one responds", async () => {
    net.servers.set(EU, silent(net)).set(US, stored);
    await client.put("k", "v", { idempotencyKey: "once", timeoutMs: 16_000 });
    expect(net.calls).toEqual([EU, US]);
    expect(net.nowMs).toBe(8_000);
  });

  test("a server that hangs gets the whole timeout when there is no other", async () => {
    net.servers.set(EU, silent(net)).set(US, value);
    const once = createClient({ endpoints: [EU, US], world: net.world, retries: 0 });
    await rejection(once.get("k", { timeoutMs: 8_000 }));
    expect(net.nowMs).toBe(8_000);
  });

  test("a started response and a large upload may exceed the server's share of the timeout", async () => {
    const slow = (_target: string, init: RequestInit) => {
      const pull = (controller: ReadableStreamDefaultController) => {
        net.pass(6_000);
        if (init.signal?.aborted === true) return controller.error(init.signal.reason);
        controller.enqueue(new Uint8Array(1));
        controller.close();
      };
      return Promise.resolve(new Response(new ReadableStream({ pull }, { highWaterMark: 0 })));
    };
    net.servers.set(EU, slow).set(US, value);
    await client.get("k", { timeoutMs: 8_000 });
    expect(net.calls).toEqual([EU]);
    net.servers.set(EU, (_target, init) => {
      net.pass(6_000);
      return init.signal?.aborted === true ? Promise.reject(init.signal.reason) : stored();
    });
    const large = new Uint8Array(64 * 7_000);
    await client.put("k", large, { timeoutMs: 8_000, idempotencyKey: "once" });
    expect(net.calls).toEqual([EU, EU]);
  });

  test("a large put may queue for minutes by default", async () => {
    net.servers.set(EU, (_target, init) => {
      net.pass(240_000);
      return init.signal?.aborted === true ? Promise.reject(init.signal.reason) : stored();
    });
    await client.put("k", new Uint8Array(300_000));
    expect(net.calls).toEqual([EU]);
  });

  test("after the cool-down one request probes the server while others go elsewhere", async () => {
    net.servers.set(US, value);
    await client.get("k");
    net.pass(5_000);
    net.calls.length = 0;
    let respond = (_response: Response): void => undefined;
    net.servers.set(EU, () => new Promise((resolve) => (respond = resolve)));
    const probe = client.get("k");
    await client.get("k");
    await client.get("k");
    expect(net.calls).toEqual([EU, US, US]);
    respond(await value());
    await probe;
    net.servers.set(EU, value);
    await client.get("k");
    expect(net.calls.at(-1)).toBe(EU);
  });

  test("the cool-down doubles while the server stays down, up to 40 s", async () => {
    net.servers.set(US, value);
    const askedAtSeconds: number[] = [];
    for (let second = 0; second <= 120; second++) {
      net.calls.length = 0;
      await client.get("k");
      if (net.calls.includes(EU)) askedAtSeconds.push(second);
      net.pass(1_000);
    }
    expect(askedAtSeconds).toEqual([0, 5, 15, 35, 75, 115]);
  });

  test("when all have failed, the one that has been down longest comes last", async () => {
    net.servers.set(US, value);
    await client.get("k");
    net.pass(5_000);
    await client.get("k");
    net.servers.set(US, refusal(503, "overloaded"));
    await rejection(client.get("k"));
    net.servers.set(US, value);
    net.calls.length = 0;
    await client.get("k");
    expect(net.calls).toEqual([US]);
  });

  test("when all are unreachable, the error names the last one and the cause", async () => {
    const error = await rejection(client.get("k"));
    expect(error).toBeInstanceOf(GyreConnectionError);
    expect(error.message).toMatch(/Cannot reach http:\/\/(eu|us):1: connect ECONNREFUSED/);
  });

  test("an endpoint that is not a URL is refused when the client is created", () => {
    expect(() => createClient({ endpoints: "eu:1" })).toThrow("Cannot use the endpoint");
    expect(() => createClient({ endpoints: [] })).toThrow("want a URL");
    // An unset environment variable.
    const endpoints = undefined as unknown as string;
    expect(() => createClient({ endpoints })).toThrow("Cannot use the endpoint undefined");
  });
});

describe("retries", () => {
  test("a get is retried after a broken connection", async () => {
    net.servers.set(EU, broken).set(US, value);
    expect(await client.get("k")).toMatchObject({ status: "found" });
    expect(net.calls).toEqual([EU, US]);
  });

  test("a put is retried after a refused connection, because nothing was sent", async () => {
    net.servers.set(US, stored);
    await client.put("k", "v");
    expect(net.calls).toEqual([EU, US]);
  });

  test("a put is not retried after a broken connection, because it may have been stored", async () => {
    net.servers.set(EU, broken).set(US, stored);
    const error = await rejection(client.put("k", "v"));
    expect(error).toMatchObject({ maybeSent: true, endpoint: EU });
    expect(net.calls).toEqual([EU]);
  });

  test("a put with an Idempotency-Key is retried after a broken connection, with the same key", async () => {
    const keys: unknown[] = [];
    net.servers.set(EU, broken).set(US, (_target, init) => {
      keys.push(new Headers(init.headers).get("idempotency-key"));
      return stored();
    });
    await client.put("k", "v", { idempotencyKey: "once" });
    expect(keys).toEqual(["once"]);
  });

  test("a put that timed out is retried only with an Idempotency-Key", async () => {
    net.servers.set(EU, silent(net)).set(US, stored);
    expect(await rejection(client.put("k", "v"))).toMatchObject({ maybeSent: true, endpoint: EU });
    expect(net.calls).toEqual([EU]);
    expect(net.nowMs).toBe(10_000);
    net.pass(5_000);
    await client.put("k", "v", { idempotencyKey: "once" });
    expect(net.calls).toEqual([EU, EU, US]);
  });

  test("a put that may have been executed stays indeterminate, whatever later attempts return", async () => {
    net.servers.set(EU, silent(net)).set(US, refusal(507, "disk_full"));
    const twice = createClient({ endpoints: [EU, US], world: net.world, retries: 1 });
    const error = await rejection(twice.put("k", "v", { idempotencyKey: "once" }));
    expect(net.calls).toEqual([EU, US]);
    expect(error).toMatchObject({ maybeSent: true, endpoint: EU });
  });

  test("a put that found a full disk is retried at the next server", async () => {
    net.servers.set(EU, refusal(507, "disk_full")).set(US, stored);
    await client.put("k", "v");
    expect(net.calls).toEqual([EU, US]);
  });

  test("a put is retried if it was certainly not executed, but not if it is indeterminate", async () => {
    net.servers
      .set(EU, refusal(503, "quorum_not_reached", { indeterminate: true }))
      .set(US, stored);
    expect(await rejection(client.put("k", "v"))).toMatchObject({
      code: "quorum_not_reached",
      indeterminate: true,
    });
    expect(net.calls).toEqual([EU]);
    net.servers.set(EU, refusal(503, "overloaded"));
    net.pass(10_000);
    await client.put("k", "v");
    expect(net.calls).toEqual([EU, EU, US]);
  });

  test("a put is not retried after a proxy's 503, which says nothing about the store", async () => {
    net.servers
      .set(EU, () => Promise.resolve(new Response("<html>", { status: 503 })))
      .set(US, stored);
    expect(await rejection(client.put("k", "v"))).toMatchObject({ code: "http_503", status: 503 });
    expect(net.calls).toEqual([EU]);
  });

  test.each([400, 401, 404, 409, 412, 413, 422, 500])(
    "not a get answered with %d",
    async (status) => {
      net.servers.set(EU, refusal(status, "no")).set(US, value);
      await rejection(client.get("k"));
      expect(net.calls).toEqual([EU]);
    },
  );

  test("Retry-After is honoured once all servers were tried, and the backoff grows with jitter", async () => {
    net.servers.set(EU, refusal(503, "overloaded", {}, { "retry-after": "1" }));
    net.servers.set(US, refusal(503, "overloaded", {}, { "retry-after": "1" }));
    const error = await rejection(client.get("k"));
    expect(error).toMatchObject({ retryAfterSeconds: 1 });
    expect(net.calls).toEqual([EU, US, EU, US]);
    expect(net.sleptMs).toBe(2500);
  });

  test("the timeout covers all attempts", async () => {
    net.servers.set(EU, refusal(503, "overloaded", {}, { "retry-after": "1" }));
    net.servers.set(US, refusal(503, "overloaded", {}, { "retry-after": "1" }));
    await rejection(client.get("k", { timeoutMs: 900 }));
    expect(net.calls).toEqual([EU, US]);
  });

  test("retries and failovers are a tenth of the requests once the budget is spent", async () => {
    net.servers.set(EU, refusal(503, "overloaded")).set(US, refusal(503, "overloaded"));
    for (let i = 0; i < 20; i++) await rejection(client.get("k"));
    net.calls.length = 0;
    for (let i = 0; i < 100; i++) await rejection(client.get("k"));
    expect(net.calls.length).toBeGreaterThanOrEqual(109);
    expect(net.calls.length).toBeLessThanOrEqual(111);
  });

  test("an abort rejects with the caller's reason and is not retried", async () => {
    const abort = new AbortController();
    net.servers.set(EU, () => {
      abort.abort(new Error("enough"));
      return broken();
    });
    expect(await client.get("k", { signal: abort.signal }).catch(String)).toBe("Error: enough");
    expect(net.calls).toEqual([EU]);
  });
});

describe("connection errors", () => {
  const coded = (code: string, syscall?: string) =>
    Object.assign(new Error("x"), { code, syscall });
  test.each<[string, unknown, boolean]>([
    [
      "Node, refused",
      new TypeError("fetch failed", { cause: coded("ECONNREFUSED", "connect") }),
      false,
    ],
    [
      "Node, both addresses refused",
      new TypeError("fetch failed", {
        cause: new AggregateError([coded("ECONNREFUSED", "connect")]),
      }),
      false,
    ],
    [
      "Node, unknown name",
      new TypeError("fetch failed", { cause: coded("ENOTFOUND", "getaddrinfo") }),
      false,
    ],
    ["Node, route lost while waiting", coded("EHOSTUNREACH", "read"), true],
    // Their fetch may have sent the request on a kept-alive connection before.
    ["Bun, refused", coded("ECONNREFUSED"), true],
    [
      "Deno, refused",
      new TypeError(
        "error sending request: client error (Connect): tcp connect error: Connection refused",
      ),
      true,
    ],
    ["Node, closed", new TypeError("fetch failed", { cause: coded("ECONNRESET") }), true],
    ["Bun, closed", coded("ECONNRESET"), true],
    ["a time-out", new DOMException("timed out", "TimeoutError"), true],
  ])("%s", (_name, cause, maybeSent) => {
    expect(new GyreConnectionError(EU, { cause }).maybeSent).toBe(maybeSent);
  });
});

describe("against the real HTTP application", () => {
  let world: HttpWorld;

  beforeEach(async () => {
    world = await createHttpWorld({ url: EU });
    net.servers.set(EU, (target, init) =>
      world.call(init.method ?? "GET", target, {
        headers: Object.fromEntries(new Headers(init.headers)),
        ...(init.body === undefined || init.body === null ? {} : { body: init.body as Uint8Array }),
      }),
    );
  });

  /** Two live values under "k", as two coordinators would leave them. */
  async function makeSiblings(): Promise<void> {
    const { context } = await client.get("k");
    const options = context === null ? {} : { context };
    await client.put("k", "one", options);
    await client.put("k", "two", options);
  }

  test("a value comes back with everything it was put with", async () => {
    const bytes = new Uint8Array([0, 255, 10]);
    const put = await client.put("a/../b", bytes, {
      metadata: { é: 1 },
      contentType: "image/png",
      expires: 1_767_225_700,
    });
    expect(put).toMatchObject({ siblings: 1 });
    const got = await client.get("a/../b");
    expect(got).toMatchObject({
      status: "found",
      siblings: 1,
      etag: put.etag,
      context: put.context,
    });
    if (got.status === "found")
      expect(got.value).toMatchObject({
        bytes,
        contentType: "image/png",
        metadata: { é: 1 },
        expires: 1_767_225_700,
      });
  });

  test("a missing key is a result, a missing namespace an error", async () => {
    expect(await client.get("k")).toEqual({ status: "missing", context: expect.any(String) });
    expect(await rejection(client.get("k", { namespace: "nope" }))).toMatchObject({
      code: "namespace_not_found",
      status: 404,
      wrongAddress: false,
    });
  });

  test("a deleted key is missing with a context", async () => {
    await client.put("k", "v");
    await client.delete("k");
    const got = await client.get("k");
    expect(got.status).toBe("missing");
    expect(typeof got.context).toBe("string");
  });

  test("If-None-Match: * stores once", async () => {
    await client.put("k", "1", { ifNoneMatch: "*" });
    expect(await rejection(client.put("k", "2", { ifNoneMatch: "*" }))).toMatchObject({
      code: "precondition_failed",
    });
  });

  test("update passes all siblings to the callback and leaves one", async () => {
    await client.put("k", "zero");
    await makeSiblings();
    expect(await client.get("k", { conflict: "siblings" })).toMatchObject({ status: "siblings" });
    await client.update("k", (values) =>
      values
        .map(({ bytes }) => new TextDecoder().decode(bytes))
        .sort()
        .join("+"),
    );
    const got = await client.get("k", { conflict: "siblings" });
    expect(got).toMatchObject({ status: "found", siblings: 1 });
    if (got.status === "found") expect(new TextDecoder().decode(got.value.bytes)).toBe("one+two");
  });

  test("update deletes with null, and leaves the key alone with undefined", async () => {
    await client.put("k", "v");
    expect(await client.update("k", () => undefined)).toBe(undefined);
    expect((await client.get("k")).status).toBe("found");
    await client.update("k", () => null);
    expect((await client.get("k")).status).toBe("missing");
    expect(
      await client.update("k", (values) => (values.length === 0 ? "new" : undefined)),
    ).toMatchObject({ siblings: 1 });
  });

  test("list goes through all pages, each key once, in order", async () => {
    const names = Array.from({ length: 25 }, (_, i) => `p/${String(i).padStart(2, "0")}`);
    for (const name of names) await client.put(name, "v");
    await client.put("q", "v");
    const listed: string[] = [];
    for await (const { name } of client.list({ prefix: "p/", pageSize: 10 })) listed.push(name);
    expect(listed).toEqual(names);
    expect(world.store.lists.length).toBe(3);
  });

  test("list resumes from its last key when the caller takes hours for a page", async () => {
    const names = Array.from({ length: 25 }, (_, i) => `p/${String(i).padStart(2, "0")}`);
    for (const name of [...names, "q"]) await client.put(name, "v");
    for (const reverse of [false, true]) {
      const listed: string[] = [];
      for await (const { name } of client.list({ prefix: "p/", pageSize: 10, reverse })) {
        listed.push(name);
        world.advance(600_000);
      }
      expect(listed).toEqual(reverse ? names.toReversed() : names);
    }
  });

  test("batch gives a status for each operation", async () => {
    const results = await client.batch([
      { op: "put", key: "a", value: "AP8=", metadata: 1, ttl: 60 },
      { op: "get", key: "b" },
      { op: "delete", key: "c" },
    ]);
    expect(results.map((result) => result.status)).toEqual([204, 404, 204]);
    expect(await client.batch([{ op: "get", key: "a" }])).toMatchObject([
      { status: 200, value: "AP8=", metadata: 1 },
    ]);
  });

  test("consistency and counts are sent as query parameters", async () => {
    await client.put("k", "v", { w: 2, sloppy: false });
    await client.get("k", { consistency: "all", conflict: "latest" });
    expect(world.store.puts.at(-1)).toMatchObject({ consistency: { count: 2 }, sloppy: false });
    expect(world.store.gets.at(-1)).toMatchObject({
      consistency: { level: "all" },
      conflict: "latest",
    });
  });
});

describe("a session", () => {
  /** A server that counts its responses in the session token, and accepts any token. */
  function counting(tokens: (string | null)[]) {
    let responses = 0;
    return (_target: string, init: RequestInit) => {
      tokens.push(new Headers(init.headers).get("gyre-session"));
      responses++;
      return Promise.resolve(
        new Response(init.method === "GET" ? "v" : null, {
          status: init.method === "GET" ? 200 : 204,
          headers: { "gyre-session": `t${responses}` },
        }),
      );
    };
  }

  test("starts with new, then sends the token of the previous response", async () => {
    const tokens: (string | null)[] = [];
    net.servers.set(EU, counting(tokens));
    const session = client.session();
    expect(session.token).toBeNull();
    await session.put("k", "v");
    await session.get("k");
    await session.delete("k");
    expect(tokens).toEqual(["new", "t1", "t2"]);
    expect(session.token).toBe("t3");
    await client.get("k");
    expect(tokens.at(-1)).toBeNull();
  });

  test("runs concurrent requests one at a time, and continues after a failure", async () => {
    const tokens: (string | null)[] = [];
    const count = counting(tokens);
    net.servers.set(EU, (target, init) =>
      target.endsWith("/bad") ? refusal(400, "bad_request")() : count(target, init),
    );
    const session = client.session();
    const [first, failed, last] = await Promise.allSettled([
      session.put("a", "v"),
      session.put("bad", "v"),
      session.get("a"),
    ]);
    expect([first.status, failed.status, last.status]).toEqual([
      "fulfilled",
      "rejected",
      "fulfilled",
    ]);
    expect(tokens).toEqual(["new", "t1"]);
  });

  test("resumes from its token at another server, independently of other sessions", async () => {
    const tokens: (string | null)[] = [];
    net.servers.set(EU, counting(tokens));
    const session = client.session();
    await session.put("k", "v");
    await client.session(session.token ?? "").get("k");
    await session.session().get("k");
    expect(tokens).toEqual(["new", "t1", "new"]);
    expect(session.token).toBe("t1");
  });

  test("fails over when the first server is behind the session", async () => {
    net.servers.set(EU, refusal(503, "session_not_reached")).set(US, value);
    expect(await client.session("t").get("k")).toMatchObject({ status: "found" });
    expect(net.calls).toEqual([EU, US]);
  });

  test("works with the real routes: a put, then a get", async () => {
    const server: HttpWorld = await createHttpWorld();
    net.servers.set(EU, async (target, init) =>
      server.app.fetch(new Request(`http://127.0.0.1:7070${target}`, init)),
    );
    const session = client.session();
    await session.put("k", "v");
    await session.batch([{ op: "get", key: "other" }]);
    for await (const key of session.list()) expect(key.name).toBe("k");
    expect(await session.get("k")).toMatchObject({ status: "found" });
    expect(server.store.gets.at(-1)?.session?.minimum?.dots).toHaveLength(1);
  });
});
