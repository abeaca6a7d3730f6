/** Which writes pass above a quota, on whole nodes in virtual time. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { CLOUDFLARE_NAMESPACES } from "../../../src/http/message/paths.ts";
import { ClientCluster } from "../../support/client-cluster.ts";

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

/** Does not run the clock, so several can be under way. */
function putAt(node: number, path: string, bytes: number, headers = {}): Promise<Response> {
  const init = { method: "PUT", headers, body: "x".repeat(bytes) };
  return cluster.nodes.live.fetch(`/v1/kv/${path}`, init, node);
}

async function contextOf(path: string): Promise<Record<string, string>> {
  const response = await send("GET", `/v1/kv/${path}`);
  return { "gyre-context": response.headers.get("gyre-context") ?? "" };
}

let outdated: Record<string, string>;

beforeAll(async () => {
  cluster = await ClientCluster.start();
  for (const name of ["default", "atomic"]) {
    for (const key of ["single", "batch", "meta", "cf", "race", "taken", "kept"])
      await put(`${name}/${key}`, 10);
    await put(`${name}/expired?ttl=1`, 10);
  }
  for (const key of ["large", "upload", "shrunk"]) await put(`default/${key}`, LARGE);
  for (const key of ["reused", "replaced", "deleted", "lost"]) await put(`default/${key}`, 10);
  await sendJson("PUT", "/v1/namespaces/pair", { policy: { regions: { eu: 1, us: 1 } } });
  await cluster.nodes.pass(3_000);
  await put("pair/key", 10);
  for (const name of ["atomic", "counters"]) await send("POST", `/v1/kv/${name}/gone?add=1`);
  await put("default/siblings", 10);
  outdated = await contextOf("default/siblings");
  for (const bytes of [20, 30]) await put("default/siblings", bytes, outdated);
  for (const name of ["atomic", "counters"]) await send("POST", `/v1/kv/${name}/hits?add=9`);
  await send("POST", "/v1/kv/atomic/log?add=2&windowMs=3600000");
  for (const name of ["default", "atomic", "counters", "pair"])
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

  test("judges a condition before the size", async () => {
    const path = `${name}/race`;
    const etag = (await send("GET", `/v1/kv/${path}`)).headers.get("etag");
    const seen = { ...(await contextOf(path)), "if-match": etag };
    expect([await put(path, 11, seen), await put(path, 5, seen)]).toEqual([409, 204]);
    expect(await put(path, 10, seen)).toBe(412);
    expect(await put(path, 10, { ...seen, "idempotency-key": "loser" })).toBe(412);
    expect(await put(path, 10, { "if-none-match": "*" })).toBe(412);
    expect(await put(`${name}/new`, 1, { "if-match": "*" })).toBe(412);
    expect(await put(`${name}/new`, 1, { "if-none-match": "*" })).toBe(409);
    const ops = [{ op: "put", key: "race", value: btoa("123456"), ifMatch: etag }];
    const batch = await sendJson("POST", `/v1/batch/${name}`, { ops });
    expect(await batch.json()).toMatchObject({ results: [{ status: 412 }] });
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

test.each([
  ["kept", 10],
  ["upload", LARGE],
])("the retry of the plain put %s gets its first result, also in a batch", async (key, bytes) => {
  const path = `default/${key}`;
  const seen = await contextOf(path);
  const same = { ...seen, "idempotency-key": key };
  const statuses = [];
  for (const more of [1, 0, 0, 1]) statuses.push(await put(path, bytes + more, same));
  expect(statuses).toEqual([409, 204, 204, 422]);
  const value = btoa("x".repeat(bytes));
  const ops = [{ op: "put", key, value, context: seen["gyre-context"], idempotencyKey: key }];
  const batch = await sendJson("POST", "/v1/batch/default", { ops });
  expect(await batch.json()).toMatchObject({ results: [{ status: 204 }] });
});

// Regression: the idempotency key went with the value, and the retry was told that nothing was stored.
test.each([
  ["replaced", 10, "PUT"],
  ["deleted", 10, "DELETE"],
  ["shrunk", LARGE, "PUT"],
])("the refused retry of a put whose value was %s is indeterminate", async (key, bytes, method) => {
  const path = `/v1/kv/default/${key}`;
  const value = "x".repeat(bytes);
  const attempt = () => send("PUT", path, value, { "idempotency-key": key });
  expect((await attempt()).status).toBe(204);
  expect((await send(method, path)).status).toBe(204);
  const refusal = { code: "quota_exceeded", indeterminate: true };
  expect(await (await attempt()).json()).toMatchObject({ status: 409, ...refusal });
  const same = { idempotencyKey: key };
  for (const options of [{}, { coalesce }]) {
    const client = cluster.client(0, { namespace: "default", ...options });
    const puts = await cluster.run(() =>
      Promise.allSettled([client.put(key, value, same), client.put("new", value)]),
    );
    const certain = { ...refusal, indeterminate: false };
    expect(puts).toMatchObject([{ reason: refusal }, { reason: certain }]);
    const [result] = await cluster.run(() =>
      client.batch([{ op: "put", key, text: value, ...same }]),
    );
    expect(result?.error).toMatchObject(refusal);
  }
  expect(await (await send("GET", path)).text()).not.toBe(value);
});

test("the client's own retry after a lost response does not report that nothing was stored", async () => {
  const client = cluster.client(0, { namespace: "default" });
  client.onNextWrite(async (deliver) => {
    await deliver();
    await putAt(0, "default/lost", 1);
    throw new TypeError("The connection broke");
  });
  const error = await cluster.run(() =>
    client.put("lost", "12345", { idempotencyKey: "lost" }).catch((thrown) => thrown),
  );
  expect(error).toMatchObject({ code: "quota_exceeded", indeterminate: true });
  expect(error.problem.indeterminate).toBe(true);
  expect(error.message).not.toMatch(/nothing was stored/i);
});

test("without a quota, the retry of a put whose value was replaced is stored again", async () => {
  await sendJson("PUT", "/v1/namespaces/free", {});
  const same = { "idempotency-key": "again" };
  expect([await put("free/key", 3, same), await put("free/key", 1)]).toEqual([204, 204]);
  expect(await put("free/key", 3, same)).toBe(204);
  expect(await (await send("GET", "/v1/kv/free/key")).text()).toBe("xxx");
});

test("the retry of a put gets its first result at every node, also at one that forwards it", async () => {
  const same = { ...(await contextOf("pair/key")), "idempotency-key": "forwarded" };
  const attemptAt = async (node: number) => {
    const { status, headers } = await cluster.run(() => putAt(node, "pair/key", 10, same));
    return [status, headers.get("etag")];
  };
  const [, etag = null] = await attemptAt(0);
  const before = await cluster.nodes.total("gyre_forwards_total");
  for (const node of [0, 1, 2]) expect(await attemptAt(node)).toEqual([204, etag]);
  expect(await cluster.nodes.total("gyre_forwards_total")).toBe(before + 1);
});

// Regression: it passed as a retry, and was stored as a new write because the first had just been replaced.
test("a larger value under a used idempotency key is refused, also while the key is overwritten", async () => {
  const path = "default/reused";
  const same = { "idempotency-key": "used" };
  expect(await put(path, 10, same)).toBe(204);
  const both = await cluster.run(() =>
    Promise.all([putAt(1, path, 10), cluster.sleep(3).then(() => putAt(1, path, 1_000, same))]),
  );
  expect(both.map(({ status }) => status)).toEqual([204, 422]);
});

test("the retry of an atomic put whose value was taken gets its first result, and stores nothing", async () => {
  const same = { "idempotency-key": "job" };
  expect(await put("atomic/taken", 10, same)).toBe(204);
  await send("POST", "/v1/kv/atomic/taken?take=true");
  expect(await put("atomic/taken", 10, same)).toBe(204);
  expect(await put("atomic/taken", 10, { "idempotency-key": "next" })).toBe(409);
  expect((await send("GET", "/v1/kv/atomic/taken")).status).toBe(404);
});

test.each(["atomic", "counters"])(
  "a resent add in %s gets its sum after a delete",
  async (name) => {
    const path = `/v1/kv/${name}/gone`;
    const id = { "gyre-write-id": `lane.1.${Math.floor(cluster.nodes.clock.wallMs())}` };
    const add = async () => (await send("POST", `${path}?add=1`, undefined, id)).text();
    expect(await add()).toBe("2");
    await send("DELETE", path);
    expect([await add(), (await send("GET", path)).status]).toEqual(["2", 404]);
  },
);

test("an add's bounds and condition are judged before its size", async () => {
  const path = "/v1/kv/atomic/misses?add=2";
  expect((await send("POST", `${path}&max=1`)).status).toBe(412);
  expect((await send("POST", path, undefined, { "if-match": "*" })).status).toBe(412);
  expect((await send("POST", `${path}&max=2`)).status).toBe(409);
});

test("a sliding window may shrink, but neither grow nor begin", async () => {
  const statuses = [];
  for (const target of ["log?add=1", "new-log?add=1", "log?add=-1"])
    statuses.push((await send("POST", `/v1/kv/atomic/${target}&windowMs=3600000`)).status);
  expect(statuses).toEqual([409, 409, 200]);
});

test("a refusal at a new atomic key is determinate under an idempotency key", async () => {
  const response = await send("PUT", "/v1/kv/atomic/unfenced", "x", { "idempotency-key": "k" });
  expect(await response.json()).toMatchObject({ code: "quota_exceeded", indeterminate: false });
});

test("a late retry on an atomic key without a row is not told that nothing was stored", async () => {
  const late = { "idempotency-key": "late", "gyre-issued": "1" };
  const response = await send("PUT", "/v1/kv/atomic/reaped", "x", late);
  expect(await response.json()).toMatchObject({ code: "receipt_dropped" });
});

// Regression: the 412 left no receipt, so a late copy of the write was applied.
test("a condition that failed on a new atomic key also fails for the retry", async () => {
  const same = { "idempotency-key": "early", "if-match": "*" };
  expect(await put("atomic/later", 1, same)).toBe(412);
  await sendJson("PUT", "/v1/namespaces/atomic", { bytesMax: null });
  const statuses = [await put("atomic/later", 1), await put("atomic/later", 1, same)];
  await sendJson("PUT", "/v1/namespaces/atomic", { bytesMax: 1 });
  await cluster.nodes.pass(10_000);
  expect(statuses).toEqual([204, 412]);
});

test("an atomic key remembers a refusal when the quota is lifted, but a new key gets no row for it", async () => {
  const same = { "idempotency-key": "refused" };
  const both = async () => [await put("atomic/kept", 11, same), await put("atomic/fresh", 1, same)];
  expect(await both()).toEqual([409, 409]);
  await sendJson("PUT", "/v1/namespaces/atomic", { bytesMax: null });
  expect(await both()).toEqual([409, 204]);
  expect(await put("atomic/kept", 11, { "idempotency-key": "new" })).toBe(204);
});
