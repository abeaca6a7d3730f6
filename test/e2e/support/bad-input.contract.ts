/** Bad requests to a real node's client listener: each gets a clear error, and the node keeps serving. */
import { beforeAll, describe, expect, test } from "bun:test";
import {
  type Asked,
  ask as askAnonymously,
  jsonOf,
  type Problem,
} from "../../support/harness/requests.ts";
import { E2E_RUNTIME, type ServeCluster } from "../../support/harness/serve-cluster.ts";
import { rawHead as anonymousHead, type RawResponse, sendRaw } from "./raw-http.ts";

const KV = "/v1/kv/default";
const MIB = 1024 ** 2;
const VALUE_BYTES_MAX = 25 * MIB;

/** REQUIRES: an earlier hook starts the cluster, which is one node or machine. */
export function badInputContract(cluster: ServeCluster, isHttps = false): void {
  const isBunServe = E2E_RUNTIME === "bun" && !isHttps;
  /** HTTPS needs a token. */
  const token: Record<string, string> = {};
  const statuses = new Map<number, number>();
  let url = "";
  /** The context that the node returned for the key `known`. */
  let context = "";
  /** A machine responds 503 to the probes that wait for its start. */
  let failuresAtStart: string[] = [];

  beforeAll(async () => {
    url = cluster.clientUrlOf(0);
    if (isHttps) token["authorization"] = `Bearer ${await cluster.createAdminToken()}`;
    const put = await ask(`${url}${KV}/known`, { method: "PUT", body: "value" });
    context = put.headers.get("gyre-context") ?? "";
    expect(context).not.toBe("");
    failuresAtStart = await countedFailures();
  });

  function ask(address: string, asked: Asked = {}) {
    return askAnonymously(address, { ...asked, headers: { ...token, ...asked.headers } });
  }

  async function countedFailures(): Promise<string[]> {
    const metrics = (await ask(`${url}/metrics`)).body.toString();
    return metrics.split("\n").filter((line) => line.includes('status="5xx"'));
  }

  function rawHead(method: string, target: string, headers: readonly string[] = []): string {
    const lines = Object.entries(token).map((header) => header.join(": "));
    return anonymousHead(method, target, [...lines, ...headers]);
  }

  async function send(...pieces: (string | Uint8Array)[]): Promise<RawResponse> {
    return count(await sendRaw(url, pieces));
  }

  function count(response: RawResponse): RawResponse {
    statuses.set(response.status, (statuses.get(response.status) ?? 0) + 1);
    return response;
  }

  /** Parses a problem response, and checks that it has a detail message and a request id. */
  function problemOf(response: RawResponse): Problem {
    expect(response.head.toLowerCase()).toContain("content-type: application/problem+json");
    const problem = JSON.parse(response.body) as Problem;
    expect(problem.detail.length).toBeGreaterThan(20);
    expect(problem.requestId).not.toBe("");
    return problem;
  }

  interface Case {
    readonly what: string;
    readonly method?: string;
    readonly target: string;
    readonly headers?: readonly string[];
    readonly body?: string;
    readonly status: number;
    readonly code: string;
  }

  async function refused(cases: readonly Case[]): Promise<void> {
    for (const { what, method = "GET", target, headers = [], body, status, code } of cases) {
      const length = body === undefined ? [] : [`content-length: ${Buffer.byteLength(body)}`];
      const response = await send(rawHead(method, target, [...headers, ...length]), body ?? "");
      const problem = response.status < 400 ? undefined : problemOf(response);
      expect([what, response.status, problem?.code]).toEqual([what, status, code]);
    }
  }

  function flipped(token: string): string {
    const middle = Math.floor(token.length / 2);
    return `${token.slice(0, middle)}${token[middle] === "A" ? "B" : "A"}${token.slice(middle + 1)}`;
  }

  describe("keys", () => {
    test("that are undecodable, empty or ambiguous are 400", async () => {
      const bad = { status: 400, code: "bad_request" } as const;
      await refused([
        { what: "a broken escape", target: `${KV}/a%zz`, ...bad },
        { what: "half an escape", target: `${KV}/a%4`, ...bad },
        { what: "bytes that are no UTF-8", target: `${KV}/%ff%fe`, ...bad },
        { what: "over-long UTF-8", target: `${KV}/%c0%af`, ...bad },
        { what: "half a surrogate pair", target: `${KV}/%ed%a0%80`, ...bad },
        { what: "no key", target: KV, ...bad },
        { what: "an empty key", target: `${KV}/`, ...bad },
        { what: "an empty ?key=", target: `${KV}?key=`, ...bad },
        { what: "a key twice", target: `${KV}/a?key=a`, ...bad },
        { what: "a broken ?key=", target: `${KV}?key=%zz`, ...bad },
        {
          what: "a put under a broken escape",
          method: "PUT",
          target: `${KV}/%`,
          body: "x",
          ...bad,
        },
      ]);
    });

    test("with dot segments or a backslash in the path are 400, and reachable by ?key=", async () => {
      const bad = { status: 400, code: "bad_request" } as const;
      await refused([
        { what: "..", target: `${KV}/a/../b`, ...bad },
        { what: ". at the end", target: `${KV}/a/.`, ...bad },
        { what: "an encoded ..", target: `${KV}/a/%2e%2E/b`, ...bad },
        { what: ".. out of the namespace", target: `${KV}/../../../livez`, ...bad },
        { what: "a backslash", target: `${KV}/a%5cb`, ...bad },
      ]);
      const key = encodeURIComponent("a/../b\\c");
      const put = await ask(`${url}${KV}?key=${key}`, { method: "PUT", body: "dots" });
      expect(put.status).toBe(204);
      expect((await ask(`${url}${KV}?key=${key}`)).body.toString()).toBe("dots");
      expect((await ask(`${url}${KV}/b`)).status).toBe(404);
    });

    test("of 512 bytes are accepted, of 513 bytes are 414, in the path and in the query", async () => {
      for (const longest of ["k".repeat(512), "\u{1F600}".repeat(128)]) {
        const encoded = encodeURIComponent(longest);
        const put = await ask(`${url}${KV}/${encoded}`, { method: "PUT", body: "x" });
        expect(put.status).toBe(204);
        expect((await ask(`${url}${KV}?key=${encoded}`)).status).toBe(200);
      }
      const tooLong = { status: 414, code: "uri_too_long" } as const;
      await refused([
        { what: "513 bytes", target: `${KV}/${"k".repeat(513)}`, ...tooLong },
        { what: "513 bytes of three each", target: `${KV}/${"%e2%82%ac".repeat(171)}`, ...tooLong },
        { what: "513 bytes by ?key=", target: `${KV}?key=${"k".repeat(513)}`, ...tooLong },
        { what: "a target of 9,000 bytes", target: `${KV}/${"k".repeat(9_000)}`, ...tooLong },
        {
          what: "a put of 513 bytes",
          method: "PUT",
          target: `${KV}/${"k".repeat(513)}`,
          body: "x",
          ...tooLong,
        },
      ]);
    });
  });

  describe("values", () => {
    test("declared as too large are 413 before a byte of them is sent", async () => {
      const response = await send(
        rawHead("PUT", `${KV}/large`, [`content-length: ${VALUE_BYTES_MAX + 1}`]),
      );
      expect([response.status, problemOf(response).code]).toEqual([413, "payload_too_large"]);
    });

    test("that stream in chunks beyond the limit are 413 and are not stored", async () => {
      function* body(): Generator<string | Uint8Array> {
        yield rawHead("PUT", `${KV}/large`, ["transfer-encoding: chunked"]);
        const chunk = Buffer.concat([
          Buffer.from(`${MIB.toString(16)}\r\n`),
          Buffer.alloc(MIB, 0x61),
          Buffer.from("\r\n"),
        ]);
        for (let sent = 0; sent < VALUE_BYTES_MAX + 2 * MIB; sent += MIB) yield chunk;
        yield "0\r\n\r\n";
      }
      const response = count(await sendRaw(url, body()));
      expect([response.status, problemOf(response).code]).toEqual([413, "payload_too_large"]);
      expect((await ask(`${url}${KV}/large`)).status).toBe(404);
    });

    test("of exactly 25 MiB are accepted", async () => {
      const value = new Uint8Array(VALUE_BYTES_MAX).fill(0x62);
      expect((await ask(`${url}${KV}/largest`, { method: "PUT", body: value })).status).toBe(204);
      const got = await ask(`${url}${KV}/largest`);
      expect([got.status, got.body.length]).toEqual([200, VALUE_BYTES_MAX]);
      expect((await ask(`${url}${KV}/largest`, { method: "DELETE" })).status).toBe(204);
    });

    test("that end before their declared length are not stored", async () => {
      const head = rawHead("PUT", `${KV}/torn`, ["content-length: 100"]);
      count(await sendRaw(url, [head, "only this"], { thenClose: true }));
      expect((await ask(`${url}${KV}/torn`)).status).toBe(404);
    });

    test("in an encoding are 415", async () => {
      await refused([
        {
          what: "gzip",
          method: "PUT",
          target: `${KV}/zipped`,
          headers: ["content-encoding: gzip"],
          body: "x",
          status: 415,
          code: "unsupported_media_type",
        },
      ]);
    });
  });

  describe("headers", () => {
    const put = { method: "PUT", target: `${KV}/known`, body: "x" } as const;

    test("with metadata that is no JSON or too long are refused", async () => {
      const json = (bytes: number) => encodeURIComponent(JSON.stringify("m".repeat(bytes - 2)));
      const fits = await ask(`${url}${KV}/metadata`, {
        method: "PUT",
        body: "x",
        headers: { "gyre-metadata": json(1024) },
      });
      expect(fits.status).toBe(204);
      const bad = { ...put, status: 400, code: "bad_request" };
      await refused([
        { what: "no JSON", ...bad, headers: ["gyre-metadata: {broken"] },
        { what: "a broken escape", ...bad, headers: ["gyre-metadata: %7"] },
        {
          what: "1025 bytes",
          ...put,
          headers: [`gyre-metadata: ${json(1025)}`],
          status: 413,
          code: "payload_too_large",
        },
      ]);
    });

    test("with a context that is garbage, forged, or of another key or namespace are 422", async () => {
      const created = await ask(`${url}/v1/namespaces/contexts`, { method: "PUT", body: "{}" });
      expect(created.status).toBe(201);
      const bad = { status: 422, code: "invalid_context" };
      await refused([
        { what: "garbage", ...put, headers: ["gyre-context: garbage"], ...bad },
        { what: "nothing", ...put, headers: ["gyre-context: AAAA"], ...bad },
        { what: "forged", ...put, headers: [`gyre-context: ${flipped(context)}`], ...bad },
        { what: "cut short", ...put, headers: [`gyre-context: ${context.slice(0, -2)}`], ...bad },
        { what: "9 KiB", ...put, headers: [`gyre-context: ${"A".repeat(9_216)}`], ...bad },
        {
          what: "of another key",
          ...put,
          target: `${KV}/other`,
          headers: [`gyre-context: ${context}`],
          ...bad,
        },
        {
          what: "of another namespace",
          ...put,
          target: "/v1/kv/contexts/known",
          headers: [`gyre-context: ${context}`],
          ...bad,
        },
        {
          what: "a delete with a forged one",
          method: "DELETE",
          target: `${KV}/known`,
          headers: [`gyre-context: ${flipped(context)}`],
          ...bad,
        },
      ]);
      // None of those requests took effect, and the real context still works.
      expect((await ask(`${url}${KV}/known`)).body.toString()).toBe("value");
      const replaced = await ask(`${url}${KV}/known`, {
        method: "PUT",
        body: "value",
        headers: { "gyre-context": context },
      });
      expect([replaced.status, replaced.headers.get("gyre-siblings")]).toEqual([204, "1"]);
    });

    test("that are malformed or forged are refused rather than ignored", async () => {
      const bad = { status: 400, code: "bad_request" };
      await refused([
        {
          what: "a session that nobody issued",
          target: `${KV}/known`,
          headers: ["gyre-session: x"],
          status: 400,
          code: "invalid_session",
        },
        { what: "If-Match without quotes", ...put, headers: ["if-match: abc"], ...bad },
        { what: "an empty Idempotency-Key", ...put, headers: ["idempotency-key:"], ...bad },
        {
          what: "an Idempotency-Key of 65 bytes",
          ...put,
          headers: [`idempotency-key: ${"i".repeat(65)}`],
          ...bad,
        },
      ]);
    });
  });

  describe("namespaces, options and methods", () => {
    test("that are unknown are 404 or 400", async () => {
      const bad = { status: 400, code: "bad_request" } as const;
      const unknown = { status: 404, code: "namespace_not_found" } as const;
      await refused([
        { what: "get of an unknown namespace", target: "/v1/kv/nowhere/key", ...unknown },
        { what: "put", method: "PUT", target: "/v1/kv/nowhere/key", body: "x", ...unknown },
        { what: "list", target: "/v1/keys/nowhere", ...unknown },
        { what: "explain", target: "/v1/cluster/explain/nowhere/key", ...unknown },
        { what: "a namespace in capitals", target: "/v1/kv/Shop/key", ...bad },
        { what: "a namespace of 64 characters", target: `/v1/kv/${"n".repeat(64)}/key`, ...bad },
        { what: "an unknown path", target: "/v1/nothing", status: 404, code: "route_not_found" },
        {
          what: "POST to a key",
          method: "POST",
          target: `${KV}/known`,
          body: "x",
          status: 405,
          code: "method_not_allowed",
        },
      ]);
    });

    test("that a route does not support, or cannot parse, are 400", async () => {
      const bad = { status: 400, code: "bad_request" } as const;
      const get = (query: string): Case => ({
        what: query,
        target: `${KV}/known?${query}`,
        ...bad,
      });
      const put = (query: string): Case => ({ ...get(query), method: "PUT", body: "x" });
      const list = (query: string): Case => ({
        ...get(query),
        target: `/v1/keys/default?${query}`,
      });
      await refused([
        get("wait=1"),
        get("ttl=5"),
        get("w=2"),
        get("consistency=most"),
        get("r=0"),
        get("r=17"),
        get("r=4"),
        get("consistency=one&r=1"),
        get("r=1&r=1"),
        get("conflict=newest"),
        get("sloppy=yes"),
        get("sloppy"),
        put("ttl=-1"),
        put("ttl=soon"),
        put("expires=1"),
        put("ttl=5&expires=4102444800"),
        put("r=1"),
        list("limit=0"),
        list("limit=1001"),
        list("reverse=1"),
        list(`prefix=${"p".repeat(513)}`),
        { ...list("cursor=forged"), status: 422, code: "invalid_cursor" },
        { what: "an option for a status", target: "/v1/cluster?all=1", ...bad },
      ]);
    });

    test("with invalid settings are 400", async () => {
      const bad = { method: "PUT", status: 400, code: "bad_request" } as const;
      const set = (body: string): Case => ({
        what: body,
        target: "/v1/namespaces/settings",
        body,
        ...bad,
      });
      await refused([
        set("{"),
        set("[]"),
        set('{"unknown":1}'),
        set('{"conflict":"mine"}'),
        set('{"policy":{"n":0}}'),
        set('{"policy":{"n":17}}'),
        set('{"policy":{"regions":{}}}'),
        set('{"valueBytesMax":0}'),
        { what: "a name", target: "/v1/namespaces/-x", body: "{}", ...bad },
        {
          what: "deleting the default namespace",
          method: "DELETE",
          target: "/v1/namespaces/default",
          status: 409,
          code: "namespace_fixed",
        },
      ]);
    });
  });

  describe("batches", () => {
    test("that cannot be read are refused as a whole", async () => {
      const json = ["content-type: application/json"];
      const post = (what: string, body: string, headers: readonly string[] = json): Case => ({
        what,
        method: "POST",
        target: "/v1/batch/default",
        headers,
        body,
        status: 400,
        code: "bad_request",
      });
      const gets = (count: number) => ({
        ops: Array.from({ length: count }, (_, index) => ({ op: "get", key: `k${index}` })),
      });
      const twice = { ops: [...gets(1).ops, ...gets(1).ops] };
      await refused([
        post("broken JSON", '{"ops":['),
        post("no operations", "{}"),
        post("a list", "[]"),
        post("1001 operations", JSON.stringify(gets(1001))),
        post("a key twice", JSON.stringify(twice)),
        post("broken msgpack", "\xc1\xc1\xc1", ["content-type: application/msgpack"]),
        {
          ...post("a type that is no batch", "a=b", ["content-type: text/plain"]),
          status: 415,
          code: "unsupported_media_type",
        },
      ]);
    });

    test("with bad items fail only those items", async () => {
      const ops = [
        { op: "get", key: "known" },
        { op: "put", key: "k".repeat(513), value: "eA==" },
        { op: "put", key: "broken", value: "not base64!" },
        { op: "put", key: "stale", value: "eA==", context },
        { op: "rename", key: "known-too" },
        { op: "get" },
      ];
      const response = await ask(`${url}/v1/batch/default`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ ops }),
      });
      const { results } = jsonOf<{ results: { status: number }[] }>(response);
      expect(response.status).toBe(200);
      expect(results.map((result) => result.status)).toEqual([200, 414, 400, 422, 400, 400]);
    });
  });

  describe("malformed HTTP requests", () => {
    test("are rejected or disconnected, and never crash the node", async () => {
      const two = ["content-length: 1", "content-length: 2"];
      const smuggled = ["content-length: 5", "transfer-encoding: chunked"];
      const many = Array.from({ length: 2_000 }, (_, index) => `x-${index}: ${"v".repeat(20)}`);
      for (const [what, bytes] of [
        ["zeros", new Uint8Array(4_096)],
        ["noise", Uint8Array.from({ length: 4_096 }, (_, index) => (index * 167 + 13) & 0xff)],
        ["a TLS hello", Buffer.from("16030100a5010000a10303", "hex")],
        ["no version", "GET /livez\r\n\r\n"],
        ["two lengths", rawHead("PUT", `${KV}/smuggled`, two)],
        ["length and chunks", `${rawHead("PUT", `${KV}/smuggled`, smuggled)}0\r\n\r\n`],
        [
          "a broken chunk",
          `${rawHead("PUT", `${KV}/smuggled`, ["transfer-encoding: chunked"])}zz\r\n`,
        ],
        ["40 KiB of headers", rawHead("GET", "/livez", many)],
        ["a header with a control", rawHead("GET", `${KV}/known`, ["if-none-match: \x01"])],
        ["two hosts", rawHead("GET", `${KV}/known`, ["host: elsewhere"])],
      ] as const) {
        const response = await sendRaw(url, [bytes], { thenClose: true });
        const isRefusal =
          response.status === 0 || (response.status >= 400 && response.status < 500);
        // Bun's parser responds 505 to a missing version before the node sees the request.
        if (what === "no version" && response.status === 505) continue;
        // Bun joins two Host headers and builds the URL, which the node's host check uses, from the first.
        if (what === "two hosts" && isBunServe) continue;
        expect([what, response.status, isRefusal]).toEqual([what, response.status, true]);
      }
      expect((await ask(`${url}${KV}/smuggled`)).status).toBe(404);
    });
  });

  describe("after all of this", () => {
    test("the node serves, has logged no error, and never answered with a 5xx", async () => {
      const node = cluster.node(0);
      expect(node.hasEnded).toBe(false);
      const got = await ask(`${url}${KV}/known`);
      expect([got.status, got.body.toString()]).toEqual([200, "value"]);
      expect([...statuses.keys()].filter((status) => status >= 500)).toEqual([]);
      const metrics = (await ask(`${url}/metrics`)).body.toString();
      expect(metrics).toContain('status="4xx"');
      expect(await countedFailures()).toEqual(failuresAtStart);
      const errors = node.output.split("\n").filter((line) => line.includes('"level":"error"'));
      expect(errors).toEqual([]);
    });
  });
}
