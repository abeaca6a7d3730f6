/** What a whole server sends, against /openapi.json. test/unit/http/access-matrix.test.ts compares the other routes. */
import { expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import { gapsOf } from "../../../support/openapi-check.ts";

const API = "/client/v4/accounts/any/storage/kv/namespaces";
export const METADATA = { "gyre-metadata": "%7B%22n%22%3A1%7D" };
export const CONTRACT_NAMESPACES = {
  exact: { kind: "atomic" },
  hits: { kind: "counters", windowSeconds: 3600 },
} as const;

type Send = (target: string, init: RequestInit) => Promise<Response>;
type Check = (
  request: string,
  status: number,
  headers?: object,
  body?: string | Uint8Array,
) => Promise<Headers>;

/** Returns a function that sends a request, such as `GET /v1/cluster`, and checks its response. */
export function checkWith(send: Send): Check {
  return async (request, status, headers = {}, body = undefined) => {
    const [method = "", target = ""] = request.split(" ");
    const init = { method, headers: { "gyre-session": "new", ...headers }, body } as RequestInit;
    const response = await send(target, init);
    const gaps = await gapsOf(method, target, response);
    expect([request, response.status, gaps]).toEqual([request, status, []]);
    return response.headers;
  };
}

/** REQUIRES: the server is a single node or machine, and has CONTRACT_NAMESPACES. */
export function responsesContract(check: Check): void {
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
      return check(
        `POST /v1/batch/${target}`,
        200,
        { "content-type": `application/${form}` },
        body,
      );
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
}
