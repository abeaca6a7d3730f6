/** Transactions through the HTTP route, on whole nodes in virtual time: a machine of two members, and its peers. */
import { afterAll, describe, expect, test } from "bun:test";
import { gapsOf } from "../../../support/openapi-check.ts";
import { StripedCluster } from "../../../support/striped-cluster.ts";

const JSON_TYPE = { "content-type": "application/json" };

const machine = await StripedCluster.start();
const { cluster } = machine;
afterAll(() => cluster.settle(cluster.live.stop()));

async function configure(name: string, settings: object): Promise<void> {
  const call = { headers: JSON_TYPE, body: JSON.stringify(settings) };
  expect((await machine.send(0, `/v1/namespaces/${name}`, call)).status).toBeLessThan(300);
  await cluster.pass(10_000);
}

async function send(
  namespace: string,
  ops: readonly object[],
  idempotencyKey?: string,
): Promise<Record<string, unknown>> {
  const target = `/v1/transaction/${namespace}`;
  const headers = { ...JSON_TYPE, ...(idempotencyKey && { "idempotency-key": idempotencyKey }) };
  const reply = await machine.send(0, target, {
    method: "POST",
    headers,
    body: JSON.stringify({ ops }),
  });
  expect(await gapsOf("POST", target, new Response(reply.text, reply))).toEqual([]);
  const { requestId: _, ...body } = JSON.parse(reply.text) as Record<string, unknown>;
  return { status: reply.status, ...body };
}

const put = (key: string, text: string) => ({ op: "put", key, value: btoa(text) });
const add = (key: string) => ({ op: "add", key, by: 1 });
const gets = (...keys: string[]) => keys.map((key) => ({ op: "get", key }));
const absent = (key: string) => ({ op: "check", key, ifNoneMatch: "*" });

describe("a transaction", async () => {
  await configure("app", { kind: "atomic", transactions: true });

  test("writes its keys at one revision, once, and a retry gets the same response", async () => {
    const ops = [{ ...put("user", "ann"), ttl: 60 }, absent("ban"), add("users")];
    const first = await send("app", ops, "join");
    await cluster.pass(1_000);
    expect(await send("app", ops, "join")).toEqual(first);
    expect(await send("app", ops.slice(1), "join")).toMatchObject({ status: 422 });
    const { revision, etag } = first;
    expect(await send("app", gets("user", "ban", "users"))).toMatchObject({
      results: [
        { status: 200, value: btoa("ann"), revision, etag, expires: expect.any(Number) },
        { status: 404 },
        { status: 200, value: btoa("1"), revision, etag },
      ],
    });
  });

  test("evicts its keys from the stale cache of a sibling before it responds", async () => {
    const key = await machine.keyOfSecond("app", "cached");
    const stale = () => machine.send(1, `/v1/kv/app/${key}?stale=3600`);
    expect((await stale()).status).toBe(404);
    await send("app", [put("other", ""), put(key, "new")]);
    expect((await stale()).text).toBe("new");
  });
});

describe("above its quota, a namespace", async () => {
  await configure("full", { kind: "atomic", transactions: true });
  const committed = [put("gone", "long value"), put("a", "1234"), put("b", "1234"), add("n")];
  const failing = [put("never", "x"), absent("a")];
  const answers = [await send("full", committed, "c"), await send("full", failing, "f")];
  await machine.send(0, "/v1/kv/full/gone", { method: "DELETE" });
  await configure("full", { bytesMax: 1 });

  test("answers a retry as it did before", async () => {
    expect(answers).toMatchObject([{ status: 200 }, { status: 412, index: 1 }]);
    expect([await send("full", committed, "c"), await send("full", failing, "f")]).toEqual(answers);
  });

  test("takes a transaction exactly if no key grows", async () => {
    const refusal = { status: 409, code: "quota_exceeded", index: 1, indeterminate: false };
    for (const growing of [put("b", "12345"), put("new", ""), add("new")]) {
      expect(await send("full", [put("a", ""), growing])).toMatchObject(refusal);
    }
    expect((await machine.send(0, "/v1/kv/full/a")).text).toBe("1234");
    const fitting = [put("a", "4321"), add("n"), { op: "delete", key: "b" }, absent("new")];
    expect(await send("full", fitting)).toMatchObject({ status: 200 });
  });

  test("judges the condition of a write before its size", async () => {
    const growing = { ...put("a", "too long"), ifNoneMatch: "*" };
    expect(await send("full", [add("n"), growing])).toMatchObject({ status: 412, index: 1 });
  });

  test("keeps refusing a transaction that it has refused, after the quota is raised", async () => {
    const ops = [add("n"), put("late", "x")];
    const refusal = { status: 409, code: "quota_exceeded", index: 1 };
    expect(await send("full", ops, "late")).toMatchObject(refusal);
    await configure("full", { bytesMax: null });
    expect(await send("full", ops, "late")).toMatchObject(refusal);
    expect(await send("full", ops, "later")).toMatchObject({ status: 200 });
  });
});
