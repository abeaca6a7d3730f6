/** transaction, getTogether and transact, against three whole nodes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  type ClientOptions,
  createClient,
  type TransactionOperations,
} from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { ClientCluster, type WatchedClient } from "../../support/client-cluster.ts";
import { broken, createNet, EU, refusal } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
  const settings = { kind: "atomic", transactions: true } as const;
  await cluster.run(() => cluster.client().createNamespace("app", settings));
  await cluster.nodes.pass(3_000);
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const connect = (node = 0, options: Partial<ClientOptions> = {}): WatchedClient =>
  cluster.client(node, { namespace: "app", ...options });
const textsOf = async (...keys: string[]) =>
  (await connect().getTogether(keys)).map(({ value }) => value?.text());

/** The nth commit meets the nth fault, and later ones none. */
function onCommits(
  client: WatchedClient,
  ...faults: ((deliver: () => Promise<Response>) => Promise<Response>)[]
): void {
  client.intercept = ({ headers }, deliver) => {
    const isCommit = headers.has("gyre-write-id") || headers.has("idempotency-key");
    const fault = isCommit ? faults.shift() : undefined;
    return fault ? fault(deliver) : deliver();
  };
}
const loseResponse = (deliver: () => Promise<Response>) => deliver().then(broken);

/** Each operation, with options that its type may forbid. */
const OPERATIONS = Object.fromEntries(
  Object.entries({ check: [null], put: ["v"], putJson: [1], delete: [], add: [1] }).map(
    ([name, args]) => [
      name,
      <Open extends object>(open: Open, key: string, options: object): Open =>
        Reflect.apply(Reflect.get(open, name) as () => Open, open, [key, ...args, options]),
    ],
  ),
);

claim("a commit writes every key with one revision, and getTogether shows all fields", async () => {
  const client = connect();
  const { etag } = await client.put("a:team", "tea");
  await client.put("a:invite", "x");
  const result = await client
    .transaction()
    .check("a:team", etag)
    .check("a:user", null)
    .putJson("a:user", { name: "Ann" }, { ttl: 60, metadata: [1] })
    .put("a:bytes", new Uint8Array([0, 255]))
    .delete("a:invite")
    .check("a:invite", "*")
    .add("a:users")
    .commit();
  if (!result.ok) throw new Error(result.reason);
  const keys = ["a:user", "a:bytes", "a:invite", "a:users", "a:team"] as const;
  const [user, bytes, invite, users, team] = await connect(1).getTogether(keys);
  expect(user).toMatchObject({
    etag: result.etag,
    revision: result.revision,
    value: { contentType: "application/json", metadata: [1], expires: expect.any(Number) },
  });
  expect([user.value?.json(), users.value?.text()]).toEqual([{ name: "Ann" }, "1"]);
  expect(bytes.value).toMatchObject({ bytes: new Uint8Array([0, 255]), expires: null });
  expect(invite).toEqual({ key: "a:invite", value: undefined, etag: null, revision: null });
  expect(team.etag).toBe(etag);
});

claim("a failed check or bound is a result that names its key, and writes nothing", async () => {
  const client = connect();
  const { etag } = await client.put("b:n", "2");
  await client.put("b:n", "3");
  const begin = () => client.transaction().put("b:other", "x");
  const results = [
    await begin().check("b:n", etag).commit(),
    await begin().put("b:n", "4").check("b:n", null).commit(),
    await begin().check("b:none", "*").delete("b:none").commit(),
    await begin().add("b:n", -4, { min: 0 }).commit(),
  ];
  expect(results).toEqual([
    { ok: false, key: "b:n", reason: "changed" },
    { ok: false, key: "b:n", reason: "exists" },
    { ok: false, key: "b:none", reason: "absent" },
    { ok: false, key: "b:n", reason: "out_of_range", value: 3 },
  ]);
  await client.put("b:text", "words");
  expect(await reasonOf(begin().add("b:text").commit())).toMatchObject({
    code: "not_a_number",
    problem: { index: 1 },
  });
  expect(await textsOf("b:other", "b:n")).toEqual([undefined, "3"]);
});

claim("an error that concerns one operation names its key", async () => {
  const client = connect();
  await client.put("named:text", "words");
  const begin = () => client.transaction().put("named:other", "x");
  for (const transaction of [
    begin().add("named:text"),
    begin().put("named:text", "x".repeat(70_000)),
    begin().check("named:text", "unquoted"),
  ]) {
    const { message, stack } = (await reasonOf(transaction.commit())) as Error;
    for (const text of [message, stack]) expect(text).toContain('(key "named:text")');
  }
});

// The advice was only to omit the amount, which adds 1.
claim("a mistake that would lose a write, a check or an expiry is a TypeError", async () => {
  const client = connect();
  const begin = () => client.transaction().check("k", null).put("k", "v");
  const mistakes = [
    () => begin().delete("k"),
    () => begin().add("j", Number.NaN),
    () => begin().check("k", "*"),
    () => begin().check("j", undefined as never),
    () => begin().check({ key: "j" } as never, null),
    () => begin().put(["j"] as never, "v"),
    () => begin().put("j", {} as never),
    () => begin().putJson("j", undefined),
    () => begin().put("j", "v", { ifNoneMatch: "*" } as never),
    () => begin().putJson("j", 1, { expireIn: 5 } as never),
    () => begin().add("j", 1n as never),
    // Other clients take a callback or options here. Ignoring them would write nothing, or in the wrong namespace.
    () => Reflect.apply(client.transaction, client, [() => undefined]),
    () => Reflect.apply(client.transaction, client, [{ namespace: "other" }]),
  ];
  for (const mistake of mistakes) expect(mistake).toThrow(TypeError);
  expect(await reasonOf(client.getTogether("k" as never))).toBeInstanceOf(TypeError);
  expect(client.sent).toEqual([]);
  const early = client.transact(["k"], (_, open) => (open as ReturnType<typeof begin>).commit());
  expect(await reasonOf(early)).toBeInstanceOf(TypeError);
});

claim("an operation that is added after transact's function has finished throws", async () => {
  const kept: TransactionOperations[] = [];
  const client = connect();
  await client.transact(["late:1"], (_, open) => kept.push(open.add("late:1")));
  await client.transact(["late:1"], (_, open) => kept.push(open));
  await reasonOf(client.transact(["late:1"], (_, open) => Promise.reject(kept.push(open))));
  expect(kept).toHaveLength(3);
  for (const open of kept)
    for (const add of Object.values(OPERATIONS))
      expect(() => add(open, "late:2", {})).toThrow(/after the function of transact/);
});

claim("a builder takes no operation after its commit, which may be repeated", async () => {
  const transaction = connect().transaction().add("reuse:1");
  const committed = transaction.commit();
  expect(() => transaction.add("reuse:2")).toThrow("after commit()");
  await committed;
  expect(() => transaction.check("reuse:2", null)).toThrow("after commit()");
  await transaction.commit();
  expect(await textsOf("reuse:1", "reuse:2")).toEqual(["2", undefined]);
});

for (const [name, add] of Object.entries(OPERATIONS))
  claim(`a transaction's ${name} may name only the namespace of its commit`, async () => {
    const client = connect(0, { namespace: "default" });
    const key = `named:${name}`;
    const app = { namespace: "app" };
    const build = (options: object) => add(client.transaction().add("named:n"), key, options);
    for (const other of [{ namespace: "default" }, Object.create({ namespace: "default" })]) {
      expect(await reasonOf(build(other).commit(app))).toBeInstanceOf(TypeError);
      const call = client.transact(["named:n"], (_, open) => add(open, key, other), app);
      expect(await reasonOf(call)).toBeInstanceOf(TypeError);
    }
    expect(await reasonOf(build(app).commit())).toBeInstanceOf(TypeError);
    expect(client.sent.filter(({ headers }) => headers.has("gyre-write-id"))).toEqual([]);
    expect(await build(app).commit(app)).toMatchObject({ ok: true });
    await client.transact(["named:n"], (_, open) => add(open.add("named:n"), key, app), app);
  });

claim("an operation of a batch may name only the batch's namespace", async () => {
  const client = connect();
  const deletion = { op: "delete", key: "batch:1" } as const;
  const other = { namespace: "default" };
  for (const operation of [
    { ...deletion, ...other },
    Object.assign(Object.create(other), deletion),
  ])
    expect(await reasonOf(client.batch([operation]))).toBeInstanceOf(TypeError);
  expect(client.sent).toEqual([]);
  expect(await client.batch([{ ...deletion, ...other }], other)).toMatchObject([{ status: 204 }]);
});

claim("an atomic namespace takes a burst of first transactions at every node", async () => {
  await connect().ensureNamespace("unflagged", { kind: "atomic" });
  const clients = [0, 1, 2].map((node) => cluster.client(node, { namespace: "unflagged" }));
  const commits = [...clients, ...clients].map((client, at) =>
    client.transaction().put(`a${at}`, "1").put(`b${at}`, "2").commit(),
  );
  for (const result of await Promise.all(commits)) expect(result.ok).toBe(true);
  const entries = await connect().getTogether(["a5", "b0"], { namespace: "unflagged" });
  expect(entries.map(({ value }) => value?.text())).toEqual(["1", "2"]);
});

claim("a namespace that is not atomic, or a missing one, names the command", async () => {
  const codes = { default: "transactions_disabled", nowhere: "namespace_not_found" };
  for (const [namespace, code] of Object.entries(codes)) {
    const wanted = { code, message: expect.stringContaining("--kind atomic`") };
    const transaction = connect().transaction().delete("k");
    expect(await reasonOf(transaction.commit({ namespace }))).toMatchObject(wanted);
    expect(await reasonOf(connect().getTogether(["k"], { namespace }))).toMatchObject(wanted);
  }
});

claim("a missing route is a wrong address, and does not hide a lost commit", async () => {
  const client = connect();
  const noRoute = refusal(404, "route_not_found");
  onCommits(client, loseResponse, noRoute);
  expect(await reasonOf(client.transaction().delete("k").commit())).toMatchObject({
    wrongAddress: true,
    indeterminate: true,
  });
  client.intercept = noRoute;
  expect(await reasonOf(client.getTogether(["k"]))).toMatchObject({ wrongAddress: true });
});

describe("after a lost response", () => {
  claim("a new client's commit fails over, and takes effect once", async () => {
    const client = connect();
    onCommits(client, loseResponse);
    const transaction = client.transaction().add("d:1").check("d:2", null).add("d:2");
    expect(await transaction.commit()).toMatchObject({ ok: true });
    expect(client.sent.filter(({ method }) => method === "POST")).toHaveLength(2);
    expect(await textsOf("d:1", "d:2")).toEqual(["1", "1"]);
  });

  claim("a refusal stays the result, although the check would now pass", async () => {
    const client = connect();
    await client.put("e:taken", "x");
    onCommits(client, async (deliver) => {
      await deliver();
      await connect().delete("e:taken");
      return await broken();
    });
    const result = await client.transaction().check("e:taken", null).add("e:n").commit();
    expect(result).toEqual({ ok: false, key: "e:taken", reason: "exists" });
  });

  claim("a determinate timeout of a later request leaves the outcome unknown", async () => {
    const client = connect(0, { retries: 1 });
    const timeout = (indeterminate: boolean) => refusal(503, "unavailable", { indeterminate });
    const commit = () => reasonOf(client.transaction().add("f:n").commit());
    onCommits(client, timeout(false), timeout(false));
    expect(await commit()).toMatchObject({ status: 503, indeterminate: false });
    onCommits(client, timeout(true), timeout(false));
    expect(await commit()).toMatchObject({ status: 503, indeterminate: true });
    onCommits(client, loseResponse, timeout(false));
    expect(await commit()).toMatchObject({ maybeSent: true });
  });

  claim("a 412 that may not speak for the first attempt is not `ok: false`", async () => {
    const client = connect();
    const failed = refusal(412, "precondition_failed", { reason: "exists", index: 0 });
    onCommits(client, loseResponse, failed);
    const undated = client.transaction().add("g:n").commit({ idempotencyKey: "g" });
    expect(await reasonOf(undated)).toMatchObject({ status: 412, indeterminate: true });
  });

  claim("transact does not call its function again", async () => {
    const client = connect(0, { retries: 0 });
    onCommits(client, loseResponse);
    const call = client.transact(["h:n"], (_, transaction) => transaction.add("h:n"));
    expect(await reasonOf(call)).toMatchObject({ maybeSent: true });
    expect(await textsOf("h:n")).toEqual(["1"]);
  });
});

claim("a second commit is a second transaction, unless it has the same key", async () => {
  const transaction = connect().transaction().add("i:1").add("i:2");
  const ticket = { idempotencyKey: "i", sequence: 1, issuedMs: cluster.nodes.clock.wallMs() };
  expect(await transaction.commit(ticket)).toEqual(await transaction.commit(ticket));
  await transaction.commit();
  expect(await textsOf("i:1", "i:2")).toEqual(["2", "2"]);
});

describe("transact", () => {
  claim("loses no update among clients of three nodes", async () => {
    const move = (node: number) =>
      connect(node).transact(["j:1", "j:2"], ([from, to], transaction) => {
        transaction.putJson(from.key, (from.value?.json<number>() ?? 0) - 1);
        transaction.putJson(to.key, (to.value?.json<number>() ?? 0) + 1);
      });
    await Promise.all([0, 1, 2, 0, 1, 2].map(move));
    expect(await textsOf("j:1", "j:2")).toEqual(["-6", "6"]);
  });

  claim("starts again if a key that it only read has appeared", async () => {
    const client = connect();
    const seen: (string | undefined)[] = [];
    const result = await client.transact(["k:flag"], async ([flag], transaction) => {
      seen.push(flag.value?.text());
      if (flag.value) return;
      await client.put("k:flag", "stop");
      transaction.put("k:work", "done");
    });
    expect([result, seen]).toEqual([undefined, [undefined, "stop"]]);
    expect(await textsOf("k:work")).toEqual([undefined]);
  });

  claim("returns the refusal of its function's own check or bound", async () => {
    const client = connect();
    await client.put("l:taken", "x");
    expect([
      await client.transact(["l:n"], (_, open) => open.check("l:taken", null).add("l:n")),
      await client.transact(["l:n"], (_, open) => open.add("l:n", -1, { min: 0 })),
    ]).toEqual([
      { ok: false, key: "l:taken", reason: "exists" },
      { ok: false, key: "l:n", reason: "out_of_range", value: 0 },
    ]);
  });

  claim("does not return a refusal that stems from an outdated read", async () => {
    const client = connect();
    // A rival has done the same work, and the node happens to name the function's check.
    onCommits(client, async (deliver) => {
      await deliver();
      return await refusal(412, "precondition_failed", { reason: "exists", index: 1 })();
    });
    const result = await client.transact(["m:user"], ([user], transaction) => {
      if (!user.value) transaction.check("m:email", null).put("m:email", "7").put("m:user", "e");
    });
    expect(result).toBeUndefined();
  });
});

claim("a coalescing client keeps a transaction in order with the calls of its tick", async () => {
  const client = connect(0, { coalesce });
  const [, result, after, [together]] = await Promise.all([
    client.put("o:1", "5"),
    client.transaction().check("o:1", "*").add("o:1").add("o:2").commit(),
    client.getText("o:1"),
    client.getTogether(["o:2"]),
  ]);
  expect([result.ok, after, together.value?.text()]).toEqual([true, "6", "1"]);
});

claim("a coalescing client's transact waits for the earlier gets of its keys", async () => {
  const client = connect(0, { coalesce });
  client.intercept = async ({ target }, deliver) => {
    if (!target.startsWith("/v1/transaction/")) await cluster.sleep(500);
    return await deliver();
  };
  const [before] = await Promise.all([
    client.getText("q:1"),
    client.transact(["q:1"], (_, transaction) => transaction.add("q:1")),
  ]);
  expect(before).toBeUndefined();
});

claim("a session's transaction carries its token", async () => {
  const client = connect();
  const session = client.session();
  await session.put("p:1", "1");
  const { token } = session;
  await session.transact(["p:1"], (_, transaction) => transaction.add("p:1"));
  expect(client.sent[1]?.headers.get("gyre-session")).toBe(token);
  expect(await session.getText("p:1")).toBe("2");
});

describe("with a scripted node", () => {
  const scripted = (respond: (init: RequestInit) => Promise<Response>) => {
    const net = createNet();
    net.servers.set(EU, (_target, init) => respond(init));
    return createClient({ endpoints: EU, world: net.world });
  };

  test("transact that keeps losing ends at its timeout, and says that nothing was written", async () => {
    const client = scripted(async ({ headers }) =>
      new Headers(headers).has("gyre-write-id")
        ? await refusal(412, "precondition_failed", { reason: "exists", index: 0 })()
        : Response.json({ results: [{ status: 404 }] }),
    );
    const call = client.transact(["hot"], (_, transaction) => transaction.add("hot"));
    expect(await reasonOf(call)).toMatchObject({
      code: "precondition_failed",
      indeterminate: false,
      problem: { key: "hot" },
    });
  });

  test("later gets of a written key bypass HTTP caches", async () => {
    const caches: unknown[] = [];
    const client = scripted(async ({ method, cache }) => {
      if (method === "GET") caches.push(cache);
      return Response.json({ revision: 1, etag: '"1"' });
    });
    await client.transaction().check("checked", null).put("written", "x").commit();
    for (const key of ["checked", "written"]) await client.get(key);
    expect(caches).toEqual([undefined, "no-store"]);
  });

  test("another program's 200 is neither a commit nor a missing key", async () => {
    const client = scripted(async () => Response.json({ results: [] }));
    const wanted = { wrongAddress: true };
    expect(await reasonOf(client.transaction().delete("k").commit())).toMatchObject(wanted);
    expect(await reasonOf(client.getTogether(["k"]))).toMatchObject(wanted);
  });
});

claim("a read that fails behind a proxy is not indeterminate", async () => {
  const client = connect(0, { retries: 0 });
  client.intercept = () => Promise.resolve(new Response("Bad Gateway", { status: 502 }));
  const error = await client.getTogether(["z:a", "z:b"]).catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ status: 502, indeterminate: false });
});

describe("an expiry that was read", () => {
  claim("is never, and not the default TTL, if it is null", async () => {
    const client = connect(0, { namespace: "fleeting" });
    await client.createNamespace("fleeting", {
      kind: "atomic",
      transactions: true,
      defaultTtlSeconds: 60,
    });
    await client
      .transaction()
      .put("a", "", { expires: null })
      .add("b", 1, { expires: null })
      .put("c", "")
      .commit();
    const entries = await client.getTogether(["a", "b", "c"]);
    expect(entries.map(({ value }) => value?.expires)).toEqual([null, null, expect.any(Number)]);
  });

  claim("starts transact again if it passes before the commit", async () => {
    const client = connect();
    await client.put("brief", "old", { ttl: 1 });
    const seen: unknown[] = [];
    const result = await client.transact(["brief"], async ([{ value }], transaction) => {
      if (seen.push(value?.text()) === 1) await cluster.sleep(2_000);
      transaction.put("brief", "new", { expires: value?.expires });
    });
    expect([result?.ok, seen]).toEqual([true, ["old", undefined]]);
  });

  claim("does not hide another fault of the commit", async () => {
    const client = connect();
    await client.put("lasting", "old", { ttl: 600 });
    let calls = 0;
    const call = client.transact(["lasting"], ([{ value }], transaction) => {
      calls++;
      transaction.put("lasting", "new", { expires: value?.expires, ttl: 5 });
    });
    expect([await reasonOf(call), calls]).toMatchObject([{ status: 400 }, 1]);
  });
});

describe("getAndTouch", () => {
  const unknown = { status: 503, error: { code: "quorum_not_reached", indeterminate: true } };
  const failBatches = (
    client: WatchedClient,
    results: object[],
    other?: () => Promise<Response>,
  ) => {
    client.intercept = ({ target }, deliver) =>
      target.includes("/batch/")
        ? Promise.resolve(Response.json({ results }))
        : (other ?? deliver)();
  };

  claim("takes one request, and outlasts the old TTL", async () => {
    const client = connect();
    await client.put("session", "ann", { ttl: 1 });
    const touched = await client.getAndTouch("session", { ttl: 600 });
    expect(client.sent).toHaveLength(2);
    await cluster.sleep(2_000);
    const { etag, revision, expires } = touched ?? {};
    expect(await client.get("session")).toMatchObject({ etag, revision, value: { expires } });
  });

  claim("sends singly what its batch has left undone", async () => {
    const client = connect();
    await client.put("undone", "v", { ttl: 60 });
    for (const touch of [unknown, { status: 204 }]) {
      failBatches(client, [touch, unknown]);
      const touched = await client.getAndTouch("undone", { ttl: 0 });
      expect([touched?.text(), touched?.expires]).toEqual(["v", null]);
    }
  });

  claim("says after a failure that the key may have been touched", async () => {
    const client = connect();
    for (const touch of [unknown, { status: 204 }]) {
      failBatches(client, [touch, unknown], refusal(403, "forbidden"));
      const error = await reasonOf(client.getAndTouch("k", { ttl: 60 }));
      expect(error).toMatchObject({ status: 403, indeterminate: true });
    }
  });
});

claim("every way to read JSON names the key of a value that is none", async () => {
  const client = connect();
  const key = "not-json";
  await client.put(key, "<p>");
  const mirror = await client.mirror(key);
  const reads = [
    () => client.getJson(key),
    () => client.updateJson(key, () => 1),
    () => mirror.getJson(key),
    async () =>
      (await client.getMany([key, "other"])).map(
        (got) => got.status === "found" && got.value.json(),
      ),
    async () => (await client.getTogether([key]))[0].value?.json(),
    async () => (await client.batch([{ op: "get", key }]))[0]?.json(),
    async () => (await client.listPage({ prefix: key, values: true })).keys[0]?.json(),
    async () => (await client.getAndTouch(key, { ttl: 0 }))?.json(),
    async () => (await client.take(key))?.json(),
  ];
  for (const read of reads)
    expect(String(await reasonOf(Promise.resolve().then<unknown>(read)))).toMatch(
      /^SyntaxError: .*"not-json"/,
    );
  mirror.close();
});
