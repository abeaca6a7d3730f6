/**
 * Each operation of each route passes the service's entry once, and each administrative change logs one audit event. A
 * route without a row of its own must be one administrative operation, or none if it needs no token.
 */

import { describe, expect, test } from "bun:test";
import { LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import { TITLES_NAMESPACE } from "../../../src/http/cloudflare/titles.ts";
import { CLOUDFLARE_NAMESPACES as CF } from "../../../src/http/message/paths.ts";
import { ROUTES } from "../../../src/http/route-table.ts";
import type { GetRequest } from "../../../src/replication/replica/requests.ts";
import { addToken, bearer } from "../../support/access-tokens.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../support/http-world.ts";
import { passagesDuring } from "../../support/passages.ts";
import { ADMIN_REQUESTS, nameOf, targetOf } from "../../support/route-requests.ts";
import { stubTransactions } from "../../support/stub-transactions.ts";

interface Row {
  /** The method and the path. `{ns}` becomes `shop`, and `{key}` becomes `k`. */
  readonly route: string;
  readonly passages: readonly string[];
  readonly query?: string;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Replaces `shop`. */
  readonly namespace?: string;
}
type Sent = Omit<Row, "route" | "passages">;

const row = (route: string, passages: readonly string[], request: Sent = {}): Row => ({
  route,
  passages,
  ...request,
});

/** `parts` are the operations on the titles of namespaces that follow. */
function admin(route: string, parts: readonly string[] = []): Row {
  const own = route.includes("{ns}") ? `${route} shop` : route;
  const titles = parts.map((part) => `admin > ${part.replace(" ", ` ${TITLES_NAMESPACE} `)}`);
  return row(route, [own, ...titles], ADMIN_REQUESTS[route]);
}

const batchOf = (kind: string, keys: readonly string[]) => [
  "batch shop",
  ...keys.map((key) => `batch > ${kind} shop ${key}`),
];
const ops = (...items: object[]): Sent => ({ body: JSON.stringify({ ops: items }) });

const LARGE = "x".repeat(LARGE_VALUE_BYTES + 4);
/** More than one batch holds, and enough to run in slices. */
const MANY = Array.from({ length: 1_001 }, (_, index) => `k${index}`);
const FORM: Sent = {
  headers: { "content-type": "multipart/form-data; boundary=b" },
  body: '--b\r\nContent-Disposition: form-data; name="value"\r\n\r\nx\r\n--b--\r\n',
};
const KV = "/v1/kv/{ns}/{key}";

const NATIVE: readonly Row[] = [
  row(`GET ${KV}`, ["get shop k"]),
  row(`GET ${KV}`, ["get shop k"], { query: "stale=5" }),
  row(`GET ${KV}`, ["get exact k"], { namespace: "exact" }),
  row(`PUT ${KV}`, ["put shop k"], { body: "x" }),
  row(`PUT ${KV}`, ["put shop k"], { body: LARGE }),
  row(`PUT ${KV}`, ["put exact k"], { body: "x", namespace: "exact" }),
  row(`DELETE ${KV}`, ["delete shop k"]),
  row(`POST ${KV}`, ["add hits k"], { query: "add=1", namespace: "hits" }),
  row(`POST ${KV}`, ["add exact k"], { query: "add=1", namespace: "exact" }),
  row(`POST ${KV}`, ["touch exact k"], { query: "touch=true&ttl=1", namespace: "exact" }),
  row(`POST ${KV}`, ["take exact k"], { query: "take=true", namespace: "exact" }),
  row("GET /v1/keys/{ns}", ["list shop"]),
  row("GET /v1/watch/{ns}", ["watch shop"], { query: "prefix=a" }),
  row("GET /v1/watch/{ns}", ["watch shop k"], { query: "key=k" }),
  row("GET /v1/cluster/explain/{ns}/{key}", ["explain shop k"]),
  row(
    "POST /v1/batch/{ns}",
    [
      "batch shop",
      "batch > get shop k",
      "batch > put shop a",
      "batch > put shop b",
      "batch > delete shop c",
    ],
    ops(
      { op: "get", key: "k" },
      { op: "put", key: "a", value: "" },
      { op: "put", key: "b", value: LARGE + LARGE },
      { op: "delete", key: "c" },
    ),
  ),
  row(
    "POST /v1/batch/{ns}",
    batchOf("get", MANY.slice(1)),
    ops(...MANY.slice(1).map((key) => ({ op: "get", key }))),
  ),
  row("POST /v1/batch/{ns}", ["batch exact", "batch > add exact k", "batch > take exact k"], {
    ...ops({ op: "add", key: "k", by: 1 }, { op: "take", key: "k" }),
    namespace: "exact",
  }),
  row(
    "POST /v1/transaction/{ns}",
    ["batch exact", "batch > add exact k", "batch > check exact c"],
    {
      ...ops({ op: "add", key: "k", by: 1 }, { op: "check", key: "c", ifMatch: "*" }),
      namespace: "exact",
    },
  ),
  row("POST /v1/transaction/{ns}", ["batch exact", "batch > get exact k"], {
    ...ops({ op: "get", key: "k" }),
    namespace: "exact",
  }),
];

/** The id that the title gets. */
const TITLE_ID = "e6921974003993e2af18906a52ce6a2e";
const TITLES = ["default", "shop", "exact", "hits"].map((id) => `get ${id}`);

const CLOUDFLARE: readonly Row[] = [
  admin(`GET ${CF}`, TITLES),
  admin(`POST ${CF}`, [...TITLES, `get ${TITLE_ID}`, `put ${TITLE_ID}`]),
  admin(`GET ${CF}/{ns}`, ["get shop"]),
  admin(`PUT ${CF}/{ns}`, ["get default", "get exact", "get hits", "get shop", "put shop"]),
  admin(`DELETE ${CF}/{ns}`, ["delete shop"]),
  row(`GET ${CF}/{ns}/values/{key}`, ["get shop k"]),
  row(`PUT ${CF}/{ns}/values/{key}`, ["put shop k"], { body: "x" }),
  row(`PUT ${CF}/{ns}/values/{key}`, ["put shop k"], FORM),
  row(`DELETE ${CF}/{ns}/values/{key}`, ["delete shop k"]),
  row(`GET ${CF}/{ns}/metadata/{key}`, ["get shop k"]),
  row(`GET ${CF}/{ns}/keys`, ["list shop"]),
  row(`PUT ${CF}/{ns}/bulk`, batchOf("put", MANY), {
    body: JSON.stringify(MANY.map((key) => ({ key, value: "" }))),
  }),
  row(`DELETE ${CF}/{ns}/bulk`, batchOf("delete", ["a", "b"]), { body: '["a","b"]' }),
  row(`POST ${CF}/{ns}/bulk/delete`, batchOf("delete", ["a", "b"]), { body: '["a","b"]' }),
  row(`POST ${CF}/{ns}/bulk/get`, batchOf("get", ["a", "k"]), { body: '{"keys":["a","k"]}' }),
];

const LISTED = [...NATIVE, ...CLOUDFLARE];
/** A route that needs no token has no caller, and touches no data. access-matrix.test.ts says which those are. */
const OTHERS = ROUTES.filter((one) => !LISTED.some(({ route }) => route === nameOf(one))).map(
  (one) => (one.access === "none" ? row(nameOf(one), []) : admin(nameOf(one))),
);

/** workerd's binding has no routes, because every path is a key. */
const BINDING = [
  row("GET /{key}", ["get shop k"]),
  row("PUT /{key}", ["put shop k"], { body: "x" }),
  row("DELETE /{key}", ["delete shop k"]),
  row("GET /", ["list shop"]),
  row("POST /bulk/get", batchOf("get", ["k"]), { body: '{"keys":["k"]}' }),
].map((one) => ({ ...one, headers: { "gyre-binding": "shop" } }));

/** Reads of all data are audited too. A plan or a check changes nothing, and returns no data. */
function isAudited({ route, passages }: Row): boolean {
  if (route === "POST /v1/cluster/plan" || route === "POST /v1/cluster/backup/check") return false;
  if (!passages[0]?.startsWith(route)) return false;
  return !route.startsWith("GET") || /backup\/(?!positions)|quarantine/.test(route);
}

async function filledWorld(): Promise<HttpWorld> {
  const world = await createHttpWorld({
    backup: () => Promise.resolve({ path: "/backups/1", manifest: {} }),
  });
  await world.call("PUT", "/v1/namespaces/shop");
  await world.call("PUT", "/v1/namespaces/exact", {
    body: '{"kind":"atomic","transactions":true}',
  });
  await world.call("PUT", "/v1/namespaces/hits", {
    body: '{"kind":"counters","windowSeconds":60}',
  });
  await world.call("PUT", `/v1/namespaces/${TITLES_NAMESPACE}`);
  for (const name of ["shop", "exact"]) await world.call("PUT", `/v1/kv/${name}/k`, { body: "1" });
  const acks = { primary: 2, fallback: 0, of: 3 };
  const added = { status: "added", value: 1, expiresAtMs: 0, revision: 7, etag: '"7"', acks };
  Object.assign(world.store, { change: () => Promise.resolve(added) });
  stubTransactions(world);
  return world;
}

describe("the service's entry", () => {
  for (const [index, one] of [...LISTED, ...OTHERS, ...BINDING].entries()) {
    test(`sees each operation of ${one.route} begin and end once (row ${index})`, async () => {
      const [method = ""] = one.route.split(" ");
      for (const each of method === "GET" ? ["GET", "HEAD"] : [method]) {
        const world = await filledWorld();
        const token = addToken(world.access, [{ allow: ["admin"], namespace: null, prefix: "" }]);
        const tokenId = token.split("_")[1] ?? "";
        const headers = { ...bearer(token), "content-type": "application/json", ...one.headers };
        const { body, query, namespace = "shop" } = one;
        const target = targetOf(one.route, { ns: namespace, key: "k", id: tokenId }, query);
        world.audits.length = 0;
        const passages = await passagesDuring(async () => {
          const response = await world.call(each, target, {
            headers,
            ...(body && { body }),
          });
          expect(response.ok).toBe(true);
          await response.body?.cancel();
        });
        expect(passages.map(({ text }) => text)).toEqual([...one.passages]);
        expect(passages.filter(({ ends }) => ends !== 1)).toEqual([]);
        // The node reads and writes titles with its own rights.
        const callers = passages.filter(({ text }) => !text.startsWith("admin >"));
        expect(callers.filter(({ operation }) => operation.permit.id !== tokenId)).toEqual([]);
        const event = {
          tokenId,
          outcome: "ok",
          action: expect.stringMatching(/^[a-z]+\.[a-z-]+$/),
        };
        expect(world.audits).toMatchObject(isAudited(one) ? [event] : []);
      }
    });
  }

  test("sees one list where Cloudflare's page is filled from several short ones", async () => {
    const world = await filledWorld();
    const list = world.store.list.bind(world.store);
    world.store.list = (request) => list({ ...request, limit: 1 });
    for (const key of ["a", "b"]) await world.call("PUT", `/v1/kv/shop/${key}`, { body: "1" });
    const passages = await passagesDuring(async () => {
      const response = await world.call("GET", `${CF.replace("{account}", "a")}/shop/keys`);
      expect(await response.json()).toMatchObject({ result_info: { count: 3, cursor: "" } });
    });
    expect(world.store.lists.length).toBeGreaterThan(2);
    expect(passages.map(({ text }) => text)).toEqual(["list shop"]);
  });

  test("lets a local get return its response without a promise", async () => {
    const world = await filledWorld();
    await world.call("GET", "/v1/kv/shop/k");
    const found = await world.store.get(world.store.gets[0] as GetRequest);
    Object.assign(world.store, { get: () => found });
    await passagesDuring((passages) => {
      const response = world.app.fetch(new Request(`${ORIGIN}/v1/kv/shop/k`));
      expect(response).not.toBeInstanceOf(Promise);
      expect((response as Response).status).toBe(200);
      expect(passages).toMatchObject([{ text: "get shop k", ends: 1 }]);
    });
  });
});
