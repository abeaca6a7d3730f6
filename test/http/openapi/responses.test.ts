/** What a whole node sends, against /openapi.json. test/http/access-matrix.test.ts compares the other routes. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import { eventGaps, gapsOf } from "../../support/openapi-check.ts";
import { WatchCluster } from "../../support/watch-cluster.ts";

const API = "/client/v4/accounts/any/storage/kv/namespaces";
const METADATA = { "gyre-metadata": "%7B%22n%22%3A1%7D" };

let c: WatchCluster;

beforeEach(async () => {
  c = await WatchCluster.start(1);
  await c.send("PUT", "/v1/namespaces/exact", { kind: "atomic" });
  await c.send("PUT", "/v1/namespaces/hits", { kind: "counters", windowSeconds: 3600 });
});
afterEach(() => c.stop());

async function check(request: string, status: number, headers = {}, body?: string | Uint8Array) {
  const [method = "", target = ""] = request.split(" ");
  const init = { method, headers: { "gyre-session": "new", ...headers }, body } as RequestInit;
  const response = await c.nodes.settle(c.nodes.live.fetch(target, init));
  const gaps = await gapsOf(method, target, response);
  expect([request, response.status, gaps]).toEqual([request, status, []]);
  return response.headers;
}

async function putSiblings(target: string): Promise<void> {
  const first = await check(`PUT ${target}`, 204, {}, "first");
  const headers = { ...METADATA, "gyre-context": first.get("gyre-context") ?? "" };
  for (const value of ["a", "b"]) await check(`PUT ${target}`, 204, headers, value);
}

test.each(["/k?", "?key=C%3A%5C..%2F..%2Fk&"])("the key routes at %s", async (key) => {
  const [plain, exact, hits] = ["default", "exact", "hits"].map((ns) => `/v1/kv/${ns}${key}`);
  for (const target of [plain, exact]) {
    const etag = (await check(`PUT ${target}ttl=60`, 204, METADATA, "value")).get("etag");
    await check(`GET ${target}`, 200);
    await check(`HEAD ${target}`, 200);
    await check(`GET ${target}`, 206, { range: "bytes=1-2" });
    await check(`GET ${target}`, 304, { "if-none-match": etag });
    await check(`GET ${target}`, 416, { range: "bytes=9-" });
    await check(`PUT ${target}`, 412, { "if-match": `W/${etag}` }, "x");
    await check(`DELETE ${target}`, 204);
    await check(`GET ${target}`, 404);
  }
  await check(`GET ${plain}r=3`, 503);
  await check(`POST ${plain}add=1`, 405);
  await putSiblings(`${plain}`);
  for (const accept of ["application/json", "*/*"]) {
    await check(`GET ${plain}conflict=siblings`, 300, { accept });
  }
  await check(`POST ${exact}add=1&ttl=60`, 200);
  await check(`POST ${exact}add=1&max=1`, 412);
  await check(`POST ${exact}touch=true&ttl=9`, 204);
  await check(`PUT ${exact}`, 413, {}, "x".repeat(2 ** 17));
  await check(`POST ${hits}add=1`, 200);
  await check(`PUT ${hits}`, 400, {}, "1");
  for (const ns of ["default", "exact", "hits"]) {
    await check(`GET /v1/cluster/explain/${ns}${key}`, 200);
    await check(`GET /v1/keys/${ns}?limit=1`, 200);
  }
  await check(`POST ${exact}take=true`, 200);
  await check(`POST ${exact}take=true`, 404);
});

test.each(["json", "msgpack"])("batches in %s", async (form) => {
  const batch = (target: string, ...ops: object[]) => {
    const body = form === "json" ? JSON.stringify({ ops }) : encode({ ops });
    return check(`POST /v1/batch/${target}`, 200, { "content-type": `application/${form}` }, body);
  };
  const put = { op: "put", key: "k", value: form === "json" ? "AA==" : Uint8Array.of(0) };
  const [get, add] = [
    { op: "get", key: "k" },
    { op: "add", key: "n", by: 1, max: 1, ttl: 9 },
  ];
  await putSiblings("/v1/kv/default/k");
  await batch("default?conflict=siblings", get, { ...put, key: "none", ifMatch: "*" });
  await batch("exact", { ...put, ttl: 9, metadata: 1 }, get, { op: "take", key: "k" }, add, add);
});

test("the events of a watch", async () => {
  const reader = await c.watch("state=true&values=true", { namespace: "exact" });
  await check("PUT /v1/kv/exact/k?ttl=1", 204, METADATA, "v");
  await c.pass(6_000);
  await check("DELETE /v1/namespaces/exact", 204);
  await c.pass(6_000);
  const types = new Set(reader.events.map(({ type }) => type));
  expect([...types]).toEqual(["reset", "sync", "put", "delete", "end"]);
  expect(reader.events.flatMap(({ type, data }) => eventGaps(type, data))).toEqual([]);
});

test("Cloudflare's routes", async () => {
  const pairs = JSON.stringify([{ key: "k", value: "v", expiration_ttl: 60, metadata: 1 }]);
  await check(`PUT ${API}/default/bulk`, 200, {}, pairs);
  for (const path of ["values/k", "metadata/k", "keys"])
    await check(`GET ${API}/default/${path}`, 200);
  await check(`GET ${API}/default/values/none`, 404);
  await check(`PUT ${API}/exact/values/k`, 413, {}, "x".repeat(2 ** 17));
});

test("the state of the cluster", async () => {
  for (const path of ["", "/ring", "/traffic", "/usage", "/top", "/change", "/backup"]) {
    await check(`GET /v1/cluster${path}`, 200);
  }
  await check("GET /v1/namespaces", 200);
});
