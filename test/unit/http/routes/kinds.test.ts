/** What the service asks of replication for atomic keys and counters, and what it refuses without asking. */
import { beforeEach, describe, expect, test } from "bun:test";
import type { KeyRight } from "../../../../src/core/access/permit.ts";
import type { ChangeOutcome, ChangeRequest } from "../../../../src/replication/replica/requests.ts";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import {
  type CallInit,
  createHttpWorld,
  type HttpWorld,
  problemOf,
  START_MS,
} from "../../../support/http-world.ts";

const A = "/v1/kv/exact/k";
const C = "/v1/kv/hits/k";
const ACKS = { primary: 2, fallback: 0, of: 3 };
const ADDED = { status: "added", value: 1, expiresAtMs: 0, revision: 7, etag: '"7"' } as const;
const KEYED = { "idempotency-key": "lane" };

let world: HttpWorld;
let changes: ChangeRequest[];
let outcomes: ChangeOutcome[];

beforeEach(async () => {
  world = await createHttpWorld({ corsOrigins: ["https://app.example"] });
  await world.call("PUT", "/v1/namespaces/exact", { body: '{"kind":"atomic"}' });
  await world.call("PUT", "/v1/namespaces/hits", {
    body: '{"kind":"counters","windowSeconds":60}',
  });
  changes = [];
  outcomes = [];
  const change = (request: ChangeRequest): Promise<ChangeOutcome> => {
    changes.push(request);
    return Promise.resolve(outcomes.shift() ?? { ...ADDED, acks: ACKS });
  };
  Object.assign(world.store, { change });
});

async function batch(namespace: string, ops: string): Promise<number[]> {
  const response = await world.call("POST", `/v1/batch/${namespace}`, {
    headers: { "content-type": "application/json" },
    body: `{"ops":[${ops}]}`,
  });
  const { results } = (await response.json()) as { results: { status: number }[] };
  return results.map(({ status }) => status);
}

function chunked(...chunks: string[]): ReadableStream<Uint8Array> {
  return new ReadableStream({
    start: (controller) => {
      for (const chunk of chunks) controller.enqueue(new TextEncoder().encode(chunk));
      controller.close();
    },
  });
}

type Case = readonly [request: string, status: number, detail: string, init?: CallInit];
const NOT_INTEGERS = [
  "",
  "1.0",
  "1e3",
  "0x10",
  "%2B1",
  "+1",
  "01",
  "-0",
  "1_0",
  "NaN",
  "9007199254740992",
];

const WRONG_USES: readonly Case[] = [
  ["POST /v1/kv/default/k?add=1", 405, "is plain"],
  ["POST /v1/kv/nowhere/k?add=1", 404, "no namespace"],
  ...NOT_INTEGERS.map((text): Case => [`POST ${A}?add=${text}`, 400, "whole decimal number"]),
  [`POST ${A}?add=1&max=1.5`, 400, "as max"],
  [`POST ${A}?add=1&min=2&max=1`, 400, "no sum"],
  [`POST ${A}?add=1&windowMs=0`, 400, "366 days"],
  [`POST ${A}?add=1&windowMs=31622400001`, 400, "366 days"],
  [`POST ${A}?add=1&windowMs=0.5`, 400, "as windowMs"],
  [`POST ${A}?add=1&atMs=1`, 400, "without windowMs"],
  [`POST ${A}?add=1&windowMs=1&atMs=-1`, 400, "since 1970"],
  [`POST ${A}?add=1&windowMs=1&atMs=9007199254740991`, 400, "since 1970"],
  [`POST ${A}?add=1&windowMs=1&max=-1`, 400, "max with windowMs"],
  [`POST ${A}?add=1&windowMs=1&min=0`, 400, "stops at 0"],
  [`POST ${A}?add=1&windowMs=1&ttl=1`, 400, "expires with its window"],
  [`POST ${A}?take=true&windowMs=1`, 400, "belong to an add"],
  [`POST ${C}?add=1&windowMs=1`, 400, "for a counter"],
  [`POST ${A}`, 400, "exactly one"],
  [`POST ${A}?add=1&take=true`, 400, "exactly one"],
  [`POST ${A}?take=false`, 400, "want true"],
  [`POST ${A}?take=true&ttl=1`, 400, "for a take"],
  [`POST ${A}?touch=true`, 400, "needs ttl or expires"],
  [`POST ${A}?touch=true&ttl=1&max=1`, 400, "belong to an add"],
  [`POST ${A}?touch=true&expires=1`, 400, "in the future"],
  [`POST ${A}?add=1`, 400, "a body", { body: "5" }],
  [`POST ${A}?add=1`, 400, "a body", { body: chunked("", "5") }],
  [`POST ${A}?add=1`, 400, "Gyre-Metadata", { headers: { "gyre-metadata": "1" } }],
  [`POST ${A}?add=1`, 422, "context", { headers: { "gyre-context": "forged" } }],
  [`POST ${A}?add=1`, 400, "without an idempotency", { headers: { "gyre-sequence": "1" } }],
  [`DELETE ${A}`, 400, "without an idempotency", { headers: { "gyre-issued": "1" } }],
  [`PUT ${A}`, 400, "a sequence", { headers: { ...KEYED, "gyre-sequence": "-1" } }],
  [`PUT ${A}`, 400, "Gyre-Issued", { headers: { ...KEYED, "gyre-issued": "today" } }],
  ["PUT /v1/kv/default/k", 400, "not atomic", { headers: { ...KEYED, "gyre-sequence": "1" } }],
  [`PUT ${A}`, 413, "65536", { body: "x".repeat(65_537) }],
  [`PUT ${A}`, 413, "65536", { body: chunked("x".repeat(65_536), "x") }],
  [`GET ${A}?r=2`, 400, "r=2 is refused"],
  [`GET ${A}?consistency=all`, 400, "always uses"],
  [`PUT ${A}?w=2`, 400, "w=2 is refused"],
  [`DELETE ${A}?sloppy=true`, 400, "sloppy"],
  [`POST ${A}?add=1&consistency=one`, 400, "always uses"],
  ["GET /v1/keys/exact?consistency=one", 400, "always uses"],
  ["POST /v1/batch/exact?w=1", 400, "w=1 is refused"],
  [`PUT ${C}`, 400, "Cannot put a counter", { body: "1" }],
  [`POST ${C}?take=true`, 400, "Cannot take a counter"],
  [`POST ${C}?touch=true&ttl=1`, 400, "Cannot touch a counter"],
  [`POST ${C}?add=1&ttl=0`, 400, "its window"],
  [`POST ${C}?add=1&min=0`, 400, "min or max"],
  [`POST ${C}?add=1`, 400, "idempotency key", { headers: KEYED }],
  [`DELETE ${C}`, 400, "idempotency key", { headers: KEYED }],
  [`POST ${C}?add=1`, 400, "a condition", { headers: { "if-none-match": "*" } }],
  [`DELETE ${C}`, 400, "a condition", { headers: { "if-match": "*" } }],
  [`DELETE ${C}`, 400, "a condition", { headers: { "gyre-context": "any" } }],
];

describe("a wrong use", () => {
  test("gets a 4xx that names it, and reaches no replica", async () => {
    for (const [request, status, detail, init] of WRONG_USES) {
      const [method = "", target = ""] = request.split(" ");
      const problem = await problemOf(await world.call(method, target, init));
      expect({ request, ...problem }).toMatchObject({
        request,
        status,
        detail: expect.stringContaining(detail),
      });
    }
    expect([...changes, ...world.store.puts, ...world.store.gets, ...world.store.lists]).toEqual(
      [],
    );
  });

  test("in a batch fails only its own operation", async () => {
    const amounts = ['"1"', "1.5", "1.0000000000000000001", "9007199254740993", "null", "-3"];
    const adds = amounts.map((by) => `{"op":"add","key":"k","by":${by}}`);
    expect(await batch("exact", adds.join())).toEqual([400, 400, 400, 400, 400, 200]);
    const long = JSON.stringify({ op: "put", key: "k", value: "AAAA".repeat(21_846) });
    const others = `{"op":"add","key":"k"},{"op":"take","key":"k","ttl":1},${long}`;
    expect(await batch("exact", others)).toEqual([400, 400, 413]);
    expect(await batch("hits", '{"op":"put","key":"k","value":""}')).toEqual([400]);
    expect(await batch("default", '{"op":"add","key":"k","by":1}')).toEqual([405]);
    expect(changes.map(({ change }) => change)).toMatchObject([{ op: "add", by: -3 }]);
    expect(world.store.puts).toEqual([]);
  });
});

test("an empty chunked body is no body", async () => {
  expect((await world.call("POST", `${A}?add=1`, { body: chunked() })).status).toBe(200);
});

test("add and take need the right to read, and touch does not", async () => {
  world.access.state = "closed";
  const statuses = async (...allow: KeyRight[]): Promise<number[]> => {
    const headers = bearer(addToken(world.access, [{ allow, namespace: "*", prefix: "" }]));
    const targets = [`${A}?add=1`, `${C}?add=1`, `${A}?take=true`, `${A}?touch=true&ttl=1`];
    const single = await Promise.all(targets.map((one) => world.call("POST", one, { headers })));
    const body = '{"ops":[{"op":"take","key":"k"}]}';
    const batched = await world.call("POST", "/v1/batch/exact", {
      headers: { ...headers, "content-type": "application/json" },
      body,
    });
    const { results } = (await batched.json()) as { results: { status: number }[] };
    return [...single, ...results].map(({ status }) => status);
  };
  expect(await statuses("read")).toEqual([403, 403, 403, 403, 403]);
  expect(await statuses("write")).toEqual([403, 403, 403, 200, 403]);
  expect(changes.map(({ change }) => change.op)).toEqual(["touch"]);
  expect(await statuses("read", "write")).toEqual([200, 200, 200, 200, 200]);
});

test("an add to a sliding window needs the rights to read and to write", async () => {
  world.access.state = "closed";
  const statusOf = async (...allow: KeyRight[]): Promise<number> => {
    const headers = bearer(addToken(world.access, [{ allow, namespace: "*", prefix: "" }]));
    return (await world.call("POST", `${A}?add=1&windowMs=5`, { headers })).status;
  };
  const statuses = [
    await statusOf("read"),
    await statusOf("write"),
    await statusOf("read", "write"),
  ];
  expect(statuses).toEqual([403, 403, 200]);
  expect(changes).toMatchObject([{ change: { op: "slide", windowMs: 5 }, ttlMs: 5_005 }]);
});

describe("the digest of a request", () => {
  async function retryOf(request: string, init: CallInit = {}) {
    const [method = "", query = ""] = request.split(" ");
    await world.call(method, `${A}?${query}`, { ...init, headers: { ...KEYED, ...init.headers } });
    return (method === "POST" ? changes : world.store.puts).at(-1)?.retry;
  }

  test("is the same in a later retry, although its TTL ends later", async () => {
    const headers = { "gyre-sequence": "3", "gyre-issued": String(START_MS) };
    for (const request of ["PUT ttl=5", "POST add=1&ttl=5", "POST touch=true&ttl=5"]) {
      const first = await retryOf(request, { headers });
      expect(first).toMatchObject({ sequence: 3, issuedMs: START_MS });
      world.advance(1_000);
      expect(await retryOf(request, { headers })).toEqual(first);
    }
  });

  test("differs with each argument", async () => {
    const requests: readonly (readonly [string, CallInit?])[] = [
      ...["add=1", "add=2", "add=1&min=1", "add=1&max=1", "add=1&ttl=1"].map(
        (query) => [`POST ${query}`] as const,
      ),
      ...["1", "2", "1&max=1", "1&atMs=1"].map((rest) => [`POST add=1&windowMs=${rest}`] as const),
      ["POST add=2&windowMs=1"],
      ...["POST touch=true&ttl=1", "POST take=true", "DELETE", "PUT", "PUT ttl=1"].map(
        (one) => [one] as const,
      ),
      ["PUT", { body: "v" }],
      ["PUT", { headers: { "content-type": "a/b" } }],
      ["PUT", { headers: { "gyre-metadata": "1" } }],
      ["PUT", { headers: { "if-match": "*" } }],
      ["PUT", { headers: { "if-match": '"1"' } }],
      ["PUT", { headers: { "if-none-match": "*" } }],
    ];
    const digests = new Set<string | undefined>();
    for (const [request, init] of requests) digests.add((await retryOf(request, init))?.digest);
    expect(digests.size).toBe(requests.length);
    expect(digests.has(undefined)).toBe(false);
  });
});

test("a batch starts nothing on a key after a write that may still take effect", async () => {
  outcomes.push({ status: "quorum-not-reached", acks: ACKS, needed: 2, indeterminate: true });
  const ops = ["k", "k", "other"].map((key) => JSON.stringify({ op: "add", key, by: 1 }));
  expect(await batch("exact", ops.join())).toEqual([503, 503, 200]);
  expect(changes.map(({ key }) => key.text)).toEqual(["k", "other"]);
});

test("an add to a counter with an unknown outcome is not advised to be repeated", async () => {
  outcomes.push({ status: "quorum-not-reached", acks: ACKS, needed: 3, indeterminate: true });
  const { detail } = await problemOf(await world.call("POST", `${C}?add=1`));
  expect(detail).toContain("may count twice");
});

test("a page of another origin may send and read the headers of atomic keys", async () => {
  const headers = { origin: "https://app.example" };
  const allowed = (await world.call("OPTIONS", A, { headers })).headers;
  for (const name of ["Gyre-Sequence", "Gyre-Issued"]) {
    expect(allowed.get("access-control-allow-headers")).toContain(name);
  }
  const added = await world.call("POST", `${A}?add=1`, { headers });
  expect(added.headers.get("access-control-expose-headers")).toContain("Gyre-Revision");
});

test("requests are counted by operation, and an unsupported method is no get", async () => {
  for (const query of ["add=1", "add=x", "touch=true&ttl=1", "take=true", ""]) {
    await world.call("POST", `${A}?${query}`);
  }
  await world.call("PATCH", A);
  const counted = world.service.metrics
    .collect()
    .filter(({ name, value }) => name === "gyre_http_requests_total" && value > 0)
    .map(({ labels, value }) => `${labels?.["operation"]} ${labels?.["status"]} ${value}`);
  expect(counted).toEqual([
    "add 2xx 1",
    "add 4xx 1",
    "touch 2xx 1",
    "take 2xx 1",
    "other 2xx 2",
    "other 4xx 2",
  ]);
});
