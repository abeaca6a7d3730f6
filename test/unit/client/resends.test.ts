/** Bun, Deno and browsers resend a request when a kept-alive connection dies. No error may hide a stored write. */
import { beforeEach, describe, expect, test } from "bun:test";
import { createClient } from "../../../src/client/client.ts";
import { broken, createNet, EU, refusal, rejection, stored, US } from "../../support/client-net.ts";
import { type ClientScene, createClientScene, reasonOf } from "../../support/client-world.ts";

let scene: ClientScene;

beforeEach(async () => {
  scene = await createClientScene();
});

const sendTwice = () => scene.onNextWrite((deliver) => deliver().then(deliver));
const keysSent = () => scene.sent.map(({ headers }) => headers.get("idempotency-key"));
const addOne = (n = 0) => n + 1;

describe("a write that the runtime sends twice", () => {
  test("wins its condition once", async () => {
    sendTwice();
    const { etag } = await scene.client.put("lease", "mine", { ifNoneMatch: "*" });
    sendTwice();
    await scene.client.delete("lease", { ifMatch: etag ?? "" });
    sendTwice();
    const results = await scene.client.batch([
      { op: "put", key: "b", text: "v", ifNoneMatch: "*" },
    ]);
    expect(results.map(({ status }) => status)).toEqual([204]);
    expect(scene.world.store.puts).toHaveLength(6);
  });

  test("applies an update once", async () => {
    for (const expected of [1, 2]) {
      sendTwice();
      await scene.client.updateJson<number>("n", addOne, { ifUnchanged: true });
      expect(await scene.other.getJson<number>("n")).toBe(expected);
    }
  });

  test("applies it twice only if a competitor replaces the first copy before the second arrives", async () => {
    scene.onNextWrite(async (deliver) => {
      await deliver();
      await scene.other.updateJson<number>("n", (n = 0) => n + 100, { ifUnchanged: true });
      return await deliver();
    });
    await scene.client.updateJson<number>("n", addOne, { ifUnchanged: true });
    expect(await scene.other.getJson<number>("n")).toBe(102);
  });
});

test("each conditional attempt has a key of its own, and the caller's key is kept", async () => {
  scene.onNextWrite((deliver) => scene.other.put("n", "7").then(deliver));
  await scene.client.updateJson<number>("n", addOne, { ifUnchanged: true });
  await scene.client.put("k", "v", { ifNoneMatch: "*", idempotencyKey: "mine" });
  const keys = keysSent().filter((key) => key !== null);
  expect(new Set(keys).size).toBe(3);
  expect(keys.at(-1)).toBe("mine");
});

test("plain writes and unconditional updates have no key, which would cost a round trip", async () => {
  await scene.client.put("n", "1", { ttl: 60 });
  await scene.client.updateJson<number>("n", addOne, { ifUnchanged: false });
  await scene.client.delete("n");
  await scene.client.batch([{ op: "put", key: "n", text: "1" }]);
  expect(keysSent()).toEqual([null, null, null, null, null]);
  expect(scene.world.store.puts.map(({ content }) => content.idempotencyKey)).toEqual([
    "",
    "",
    "",
    "",
  ]);
});

test("the client does not retry under a key of its own after a lost response", async () => {
  scene.onNextWrite((deliver) => deliver().then(broken));
  const update = scene.client.updateJson<number>("n", addOne, { ifUnchanged: true });
  expect(await reasonOf(update)).toMatchObject({ maybeSent: true });
  expect(scene.sent.map(({ method }) => method)).toEqual(["GET", "PUT"]);
});

test("a retry under the caller's key that fails its condition is indeterminate, and ends the update", async () => {
  scene.onNextWrite(async (deliver) => {
    await deliver();
    await scene.other.updateJson<number>("n", (n = 0) => n + 100);
    return await broken();
  });
  const update = scene.client.updateJson<number>("n", addOne, {
    ifUnchanged: true,
    idempotencyKey: "mine",
  });
  expect(await reasonOf(update)).toMatchObject({
    code: "precondition_failed",
    indeterminate: true,
  });
  expect(await scene.other.getJson<number>("n")).toBe(101);
});

describe("a connection that Bun reports as refused", () => {
  const refused = () =>
    Promise.reject(Object.assign(new TypeError("Unable to connect"), { code: "ECONNREFUSED" }));
  const clientOf = (second: Parameters<ReturnType<typeof createNet>["servers"]["set"]>[1]) => {
    const net = createNet();
    net.servers.set(EU, refused).set(US, second);
    return createClient({ endpoints: [EU, US], world: net.world });
  };

  test("fails over", async () => {
    expect(await clientOf(stored).put("k", "v")).toMatchObject({ siblings: 1 });
  });

  test("may follow a copy that was stored", async () => {
    expect(await rejection(clientOf(refused).put("k", "v"))).toMatchObject({ maybeSent: true });
    const put = clientOf(refusal(412, "precondition_failed")).put("k", "v", { ifNoneMatch: "*" });
    expect(await rejection(put)).toMatchObject({ status: 412, indeterminate: true });
    const results = [
      { status: 412, error: { code: "precondition_failed" } },
      { status: 404, error: {} },
    ];
    const batch = await clientOf(async () => Response.json({ results })).batch([
      { op: "put", key: "a", text: "v", ifNoneMatch: "*" },
      { op: "get", key: "b" },
    ]);
    expect(batch.map(({ error }) => error?.["indeterminate"])).toEqual([true, undefined]);
  });
});

test("a proxy's 502 leaves a write indeterminate, and a read not", async () => {
  scene.intercept = async () => new Response("Bad Gateway", { status: 502 });
  expect(await reasonOf(scene.client.put("k", "v"))).toMatchObject({ indeterminate: true });
  expect(await reasonOf(scene.client.get("k"))).toMatchObject({ indeterminate: false });
});
