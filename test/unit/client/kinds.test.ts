/** Add, touch and take, and what the client repeats on each kind of namespace. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import type { WatchedClient } from "../../support/client-cluster.ts";
import { ClientCluster } from "../../support/client-cluster.ts";
import { broken, refusal } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const loseResponse = (client: WatchedClient) =>
  client.onNextWrite((deliver) => deliver().then(broken));
const writesOf = ({ sent }: WatchedClient) => sent.filter(({ method }) => method !== "GET");
const idsOf = (client: WatchedClient) =>
  writesOf(client).map(({ headers }) => (headers.get("gyre-write-id") ?? "").split("."));
const counters = { namespace: "counters" };

claim("add, touch and take show values, expiry and rising revisions", async () => {
  const client = cluster.client();
  const added = await client.add("n", 5, { ttl: 60 });
  expect(added).toMatchObject({ value: 5, expires: expect.any(Number) });
  expect(await client.get("n")).toMatchObject({ revision: added.revision, etag: added.etag });
  const refused = await reasonOf(client.add("n", -6, { min: 0 }));
  expect(refused).toMatchObject({ status: 412, problem: { reason: "out_of_range", value: 5 } });
  const touched = await client.touch("n", { ttl: 0 });
  expect(touched).toMatchObject({ expires: null });
  expect(touched?.revision).toBeGreaterThan(added.revision ?? Number.NaN);
  const { revision = Number.NaN } = await client.putJson("n", [1], { metadata: "m" });
  const taken = await client.take("n");
  expect([taken?.json(), taken?.metadata]).toEqual([[1], "m"]);
  expect(taken?.revision).toBeGreaterThan(revision);
  expect([await client.take("n"), await client.touch("n", { ttl: 5 })]).toEqual([
    undefined,
    undefined,
  ]);
  expect(await reasonOf(client.take("n", { namespace: "nowhere" }))).toMatchObject({ status: 404 });
  expect(await reasonOf(client.add("n", 1, { namespace: "default" }))).toMatchObject({
    status: 405,
  });
  expect(await reasonOf(client.add("n", { ttl: 5 } as never))).toBeInstanceOf(TypeError);
});

claim("the ETags of an atomic key work behind a proxy that weakens them", async () => {
  const client = cluster.client();
  client.intercept = async (_request, deliver) => {
    const response = await deliver();
    const headers = new Headers(response.headers);
    if (headers.has("etag")) headers.set("etag", `W/${headers.get("etag")}`);
    return new Response(response.body, { status: response.status, headers });
  };
  const put = await client.put("gzip", "1");
  const added = await client.add("gzip", 1, { ifMatch: put.etag ?? "" });
  const touched = await client.touch("gzip", { ttl: 60, ifMatch: added.etag ?? "" });
  expect(await client.get("gzip")).toMatchObject({ etag: `"${touched?.revision}"` });
  expect((await client.take("gzip", { ifMatch: touched?.etag ?? "" }))?.text()).toBe("2");
});

claim("a new client adds to either kind with one request", async () => {
  for (const namespace of ["atomic", "counters"]) {
    const client = cluster.client(0, { namespace });
    expect((await client.add("first")).value).toBe(1);
    expect(client.sent).toHaveLength(1);
  }
});

describe("after a lost response", () => {
  claim("a new client's add and take fail over, and take effect once", async () => {
    const [adder, taker] = [cluster.client(), cluster.client()];
    loseResponse(adder);
    expect((await adder.add("lost")).value).toBe(1);
    loseResponse(taker);
    expect((await taker.take("lost"))?.text()).toBe("1");
    expect([writesOf(adder).length, writesOf(taker).length]).toEqual([2, 2]);
  });

  claim("a put is not applied again over a later one, and a 412 is definite", async () => {
    const client = cluster.client(0, { atomic: true });
    client.onNextWrite((deliver) =>
      deliver()
        .then(() => cluster.client().put("k", "later"))
        .then(broken),
    );
    await client.put("k", "earlier");
    expect(await client.getText("k")).toBe("later");
    loseResponse(client);
    expect(await reasonOf(client.put("k", "v", { ifNoneMatch: "*" }))).toMatchObject({
      status: 412,
      indeterminate: false,
    });
  });

  claim("a batch takes effect once, with several operations on one key", async () => {
    const client = cluster.client();
    loseResponse(client);
    const add = { op: "add", key: "b", by: 1 } as const;
    const results = await client.batch([
      add,
      add,
      { op: "touch", key: "b", ttl: 9 },
      { op: "take", key: "b" },
    ]);
    expect([results[0]?.number, results[1]?.number, results[3]?.text()]).toEqual([1, 2, "2"]);
    expect(await client.getText("b")).toBeUndefined();
  });

  claim("a counter add is not repeated, alone or in a batch, whatever the hint says", async () => {
    const client = cluster.client(0, { ...counters, atomic: true });
    loseResponse(client);
    expect(await reasonOf(client.add("once"))).toMatchObject({ maybeSent: true });
    loseResponse(client);
    expect(await reasonOf(client.batch([{ op: "add", key: "once", by: 1 }]))).toMatchObject({
      maybeSent: true,
    });
    expect(writesOf(client)).toHaveLength(2);
    expect(await client.getText("once")).toBe("2");
  });

  claim("an add is not repeated if the kind cannot be looked up", async () => {
    const client = cluster.client();
    client.intercept = broken;
    await reasonOf(client.add("unknown"));
    expect(writesOf(client)).toHaveLength(1);
  });

  claim("a plain put is not repeated, whatever the hint says", async () => {
    const client = cluster.client(0, { namespace: "default", atomic: true });
    loseResponse(client);
    expect(await reasonOf(client.put("k", "v"))).toMatchObject({ maybeSent: true });
    expect(writesOf(client)).toHaveLength(1);
  });
});

claim("a hedged add counts once although its first copy arrives, and a counter waits", async () => {
  for (const [namespace, copies] of [
    ["atomic", 2],
    ["counters", 1],
  ] as const) {
    const client = cluster.client(0, { namespace, atomic: true });
    // The way to the first node holds the add and the probes.
    let writes = 0;
    client.intercept = ({ method, target }, deliver) =>
      target === "/readyz" || (method !== "GET" && writes++ === 0)
        ? cluster.sleep(3_000).then(deliver)
        : deliver();
    await client.add("hedged");
    await cluster.sleep(4_000);
    expect([await client.getText("hedged"), writesOf(client).length]).toEqual(["1", copies]);
  }
});

claim("an add that the runtime sends twice counts once, on either kind", async () => {
  for (const namespace of ["atomic", "counters"]) {
    const client = cluster.client(0, { namespace });
    client.onNextWrite((deliver) => deliver().then(deliver));
    await client.add("twice");
    client.onNextWrite((deliver) => Promise.race([deliver(), deliver()]));
    await client.batch([
      { op: "add", key: "twice", by: 1 },
      { op: "add", key: "twice", by: 1 },
    ]);
    await cluster.sleep(500);
    expect(await client.getText("twice")).toBe("3");
  }
});

claim("a client uses as many lanes as it has had concurrent writes", async () => {
  const client = cluster.client();
  for (let round = 0; round < 3; round++)
    await Promise.all([1, 2, 3, 4].map(() => client.add("lanes")));
  expect(new Set(idsOf(client).map(([lane]) => lane)).size).toBe(4);
  expect(await client.getText("lanes")).toBe("12");
});

claim("concurrent writes share a lane unless they share a key", async () => {
  const client = cluster.client();
  await Promise.all([
    ...["x", "y", "z"].map((key) => client.add(`shared-${key}`)),
    client.batch(["w", "y"].map((key) => ({ op: "add", key: `shared-${key}`, by: 1 }))),
  ]);
  const [x, y, z, batch] = idsOf(client).map(([lane]) => lane);
  expect([y, z]).toEqual([x, x]);
  expect(batch).not.toBe(x);
  expect(await client.getText("shared-y")).toBe("2");
});

claim("a key that is busier than the shared lanes gets a lane for each write", async () => {
  const client = cluster.client();
  for (let round = 0; round < 2; round++)
    await Promise.all(Array.from({ length: 12 }, () => client.add("crowded")));
  expect(new Set(idsOf(client).map(([lane]) => lane)).size).toBe(12);
  expect(await client.getText("crowded")).toBe("24");
});

claim("the caller's idempotency key and sequence hold across clients", async () => {
  const add = async (sequence: number) =>
    (await cluster.client(sequence).add("own", 1, { idempotencyKey: "job", sequence })).value;
  expect([await add(1), await add(1), await add(2)]).toEqual([1, 1, 2]);
});

claim("a write is dated again only if no attempt can have taken effect", async () => {
  const client = cluster.client();
  const dropped = refusal(409, "receipt_dropped", { horizonMs: 1_000 });
  client.onNextWrite(dropped);
  await client.add("dated");
  expect(idsOf(client)[1]?.[2]).toBe("1001");
  client.onNextWrite((deliver) => {
    client.onNextWrite(dropped);
    return deliver().then(broken);
  });
  expect(await reasonOf(client.add("dated"))).toMatchObject({
    code: "receipt_dropped",
    indeterminate: true,
  });
  expect(await client.getText("dated")).toBe("2");
});

claim("an invalid retry does not settle an attempt whose response was lost", async () => {
  const client = cluster.client();
  // The client repeats a put only once it knows that the namespace is atomic.
  await client.add("unsettled");
  const writes = [() => client.put("unsettled", "1"), () => client.add("unsettled")];
  for (const write of writes) {
    for (const [status, code] of [
      [400, "bad_request"],
      [413, "payload_too_large"],
    ] as const) {
      client.onNextWrite((deliver) => {
        client.onNextWrite(refusal(status, code));
        return deliver().then(broken);
      });
      expect(await reasonOf(write())).toMatchObject({ status, indeterminate: true });
    }
  }
});

claim("a malformed write id is refused, except in a plain namespace", async () => {
  const client = cluster.client();
  const put = (namespace: string) =>
    client.send({
      method: "PUT",
      target: `/v1/kv/${namespace}/id`,
      headers: { "gyre-write-id": "x" },
      body: "v",
      repeatable: false,
      accept: [204, 400],
    });
  expect([(await put("atomic")).status, (await put("default")).status]).toEqual([400, 204]);
});

claim("concurrent updates of an atomic key lose nothing, without ifUnchanged", async () => {
  await Promise.all(
    Array.from({ length: 9 }, (_, i) =>
      cluster.client(i).updateJson<number>("sum", (n = 0) => n + 1),
    ),
  );
  expect(await cluster.client().getJson<number>("sum")).toBe(9);
});

claim("coalescing keeps the order of a key's calls, and revisions", async () => {
  const client = cluster.client(0, { coalesce });
  const [put, , added, got] = await Promise.all([
    client.put("c", "5"),
    client.put("d", "1"),
    client.add("c"),
    client.get("c"),
    client.get("d"),
  ]);
  expect(client.sent[0]?.target).toBe("/v1/batch/atomic");
  expect(put.revision).toBeLessThan(added.revision ?? Number.NaN);
  expect(got).toMatchObject({ revision: added.revision });
  loseResponse(client);
  await Promise.all([
    client.put("c", "a", { ifMatch: added.etag ?? "" }),
    client.put("e", "b", { ifNoneMatch: "*" }),
  ]);
  const sums = [
    client.add("c", 2, counters),
    client.getText("c", counters),
    client.getText("d", counters),
  ];
  expect(await Promise.all(sums)).toMatchObject([{ value: 2, revision: null }, "2", undefined]);
});
