/** Which writes pass above a quota, on whole nodes in virtual time. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { CLOUDFLARE_NAMESPACES } from "../../src/http/message/paths.ts";
import { ClientCluster } from "../support/client-cluster.ts";

const LARGE = 300 * 1024;
let cluster: ClientCluster;

function send(method: string, target: string, body?: BodyInit, headers = {}): Promise<Response> {
  const init = { method, headers, ...(body !== undefined && { body, duplex: "half" }) };
  return cluster.run(() => cluster.nodes.live.fetch(target, init, 1));
}

const sendJson = (method: string, target: string, body: unknown): Promise<Response> =>
  send(method, target, JSON.stringify(body), { "content-type": "application/json" });

async function put(path: string, bytes: number, headers = {}): Promise<number> {
  return (await send("PUT", `/v1/kv/${path}`, "x".repeat(bytes), headers)).status;
}

async function contextOf(path: string): Promise<Record<string, string>> {
  const response = await send("GET", `/v1/kv/${path}`);
  return { "gyre-context": response.headers.get("gyre-context") ?? "" };
}

let outdated: Record<string, string>;

beforeAll(async () => {
  cluster = await ClientCluster.start();
  for (const name of ["default", "atomic"]) {
    for (const key of ["single", "batch", "meta", "cf"]) await put(`${name}/${key}`, 10);
    await put(`${name}/expired?ttl=1`, 10);
  }
  await put("default/large", LARGE);
  await put("default/siblings", 10);
  outdated = await contextOf("default/siblings");
  for (const bytes of [20, 30]) await put("default/siblings", bytes, outdated);
  for (const name of ["atomic", "counters"]) await send("POST", `/v1/kv/${name}/hits?add=9`);
  for (const name of ["default", "atomic", "counters"])
    await sendJson("PUT", `/v1/namespaces/${name}`, { bytesMax: 1 });
  await cluster.nodes.pass(10_000);
});
afterAll(() => cluster.stop());

describe.each(["default", "atomic"])("above its quota, the namespace %s", (name) => {
  test("takes a put exactly if the key does not grow", async () => {
    const statuses = [];
    for (const bytes of [11, 10, 4, 5]) statuses.push(await put(`${name}/single`, bytes));
    expect(statuses).toEqual([409, 204, 204, 409]);
    expect(await (await send("GET", `/v1/kv/${name}/single`)).text()).toBe("xxxx");
  });

  test("takes no new key, however small, and none whose value has expired", async () => {
    expect([await put(`${name}/new`, 0), await put(`${name}/expired`, 1)]).toEqual([409, 409]);
  });

  test("counts metadata", async () => {
    const metadata = { "gyre-metadata": "12345" };
    expect(await put(`${name}/meta`, 6, metadata)).toBe(409);
    expect(await put(`${name}/meta`, 5, metadata)).toBe(204);
    expect(await put(`${name}/meta`, 10)).toBe(204);
  });

  test("judges each put of a batch, and those of Cloudflare's API", async () => {
    const ops = ["batch", "other"].map((key) => ({ op: "put", key, value: btoa("12345") }));
    const batch = () => sendJson("POST", `/v1/batch/${name}`, { ops }).then((one) => one.json());
    expect(await batch()).toMatchObject({ results: [{ status: 204 }, { status: 409 }] });
    ops.splice(0, 2, { op: "put", key: "batch", value: btoa("123456") });
    expect(await batch()).toMatchObject({ results: [{ error: { code: "quota_exceeded" } }] });
    const value = `${CLOUDFLARE_NAMESPACES.replace("{account}", "a")}/${name}/values/cf`;
    expect((await send("PUT", value, "x".repeat(11))).status).toBe(409);
    expect((await send("PUT", value, "x".repeat(9))).status).toBe(200);
  });
});

test("a put may take the bytes of the siblings that it replaces, and of no others", async () => {
  expect(await put("default/siblings", 1, outdated)).toBe(409);
  const both = await contextOf("default/siblings");
  expect(await put("default/siblings", 51, both)).toBe(409);
  expect(await put("default/siblings", 50, both)).toBe(204);
});

test("a large value without a length is refused once it has outgrown the old one", async () => {
  const stream = (bytes: number) => new Blob([new Uint8Array(bytes)]).stream();
  expect((await send("PUT", "/v1/kv/default/large", stream(LARGE + 1))).status).toBe(409);
  expect((await send("PUT", "/v1/kv/default/large", stream(LARGE))).status).toBe(204);
});

test.each(["atomic", "counters"])("an add in %s changes a number, but makes none", async (name) => {
  const added = await send("POST", `/v1/kv/${name}/hits?add=1`);
  expect([added.status, await added.text()]).toEqual([200, "10"]);
  expect((await send("POST", `/v1/kv/${name}/misses?add=1`)).status).toBe(409);
  const ops = ["hits", "misses"].map((key) => ({ op: "add", key, by: 1 }));
  expect(await (await sendJson("POST", `/v1/batch/${name}`, { ops })).json()).toMatchObject({
    results: [{ number: 11 }, { status: 409 }],
  });
});
