/** Creating namespaces, and the error for a missing one. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import type { GyreClient, GyreError } from "../../../src/client/client.ts";
import type { Namespace, Placement } from "../../../src/client/contract/types.ts";
import { otherPlacement } from "../../../src/client/operations/namespace-differences.ts";
import { ClientCluster } from "../../support/client-cluster.ts";
import { broken } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const errorOf = (call: Promise<unknown>) => reasonOf(call) as Promise<GyreError>;

claim("a created namespace has its settings, and works at once on every node", async () => {
  const settings = { kind: "atomic", defaultTtlSeconds: 60 } as const;
  expect(await cluster.client().createNamespace("made", settings)).toMatchObject(settings);
  const adds = [0, 1, 2].map((i) => cluster.client(i).add(`n${i}`, 1, { namespace: "made" }));
  for (const added of await Promise.all(adds)) expect(added.expires).toBeTypeOf("number");
  const again = cluster.client().createNamespace("made", { kind: "atomic", defaultTtlSeconds: 5 });
  expect((await errorOf(again)).code).toBe("namespace_exists");
  expect(await cluster.client().ensureNamespace("made", settings)).toMatchObject(settings);
});

claim("ensureNamespace only reads a namespace that exists, and refuses another kind", async () => {
  const client = cluster.client();
  const found = await client.ensureNamespace("atomic", { kind: "atomic", defaultTtlSeconds: 0 });
  expect(found).toMatchObject({ name: "atomic", kind: "atomic", defaultTtlSeconds: 0 });
  expect((await client.ensureNamespace("counters", { kind: "counters" })).windowSeconds).toBe(3600);
  expect((await errorOf(client.ensureNamespace("atomic"))).code).toBe("kind_fixed");
  const window = await errorOf(
    client.ensureNamespace("counters", { kind: "counters", windowSeconds: 5 }),
  );
  expect(window.code).toBe("kind_fixed");
  expect(window.message).toMatch(/3600.*want.* 5/);
  expect(await reasonOf(client.ensureNamespace(undefined as never))).toBeInstanceOf(TypeError);
  expect(await reasonOf(client.ensureNamespace("a", "atomic" as never))).toBeInstanceOf(TypeError);
  expect(client.sent.filter(({ method }) => method !== "GET")).toEqual([]);
});

claim("ensureNamespace refuses another rule for partition keys, if it is given one", async () => {
  const client = cluster.client();
  const partitionKey = { delimiter: ":", depth: 2 };
  client.onNextWrite((deliver) => deliver().then(broken));
  expect(await client.createNamespace("users", { partitionKey })).toMatchObject({ partitionKey });
  for (const options of [{ partitionKey }, {}])
    expect(await client.ensureNamespace("users", options)).toMatchObject({ partitionKey });
  for (const [name, rule] of [
    ["users", { delimiter: ":", depth: 1 }],
    ["users", { delimiter: "/", depth: 2 }],
    ["default", partitionKey],
  ] as const) {
    const error = await errorOf(client.ensureNamespace(name, { partitionKey: rule }));
    expect(error.code).toBe("partition_key_fixed");
  }
});

claim("ensureNamespace refuses another placement, if it is given one", async () => {
  const client = cluster.client();
  const { placement } = await client.ensureNamespace("default");
  await client.createNamespace("pair", { policy: { n: 2 } });
  for (const policy of [{ n: 2 }, "n=2", undefined])
    await client.ensureNamespace("pair", { policy });
  await client.ensureNamespace("default", { policy: placement ?? expect.unreachable() });
  for (const policy of [{ n: 3 }, { regions: { eu: 2 } }, "default"])
    expect((await errorOf(client.ensureNamespace("pair", { policy }))).code).toBe("policy_fixed");
});

test.each<[Placement, string, Placement, boolean]>([
  [{ n: 2 }, "n=2", { n: 3 }, true],
  [{ regions: { us: 1, eu: 1 } }, "eu=1,us=1", { regions: { eu: 2, us: 1 } }, true],
  [{ regions: { eu: 1 } }, "eu=1", { regions: { eu: 1, us: 1 } }, false],
  [{ regions: { eu: 1 } }, "eu=1", { n: 1 }, false],
  [{ regions: { eu: 3 } }, "default", { regions: { eu: 1 } }, false],
])("%j is met by the policy %s after a change to %j: %j", (asked, policy, placement, isMet) => {
  expect(otherPlacement({ policy, placement } as Namespace, asked) === undefined).toBe(isMet);
});

claim("ensureNamespace refuses each other setting, but no other limit", async () => {
  const client = cluster.client();
  const settings = {
    conflict: "siblings",
    consistency: "all",
    defaultTtlSeconds: 60,
    maxAgeSeconds: 5,
    strict: true,
    protected: true,
    auditWrites: true,
  } as const;
  const limits = { valueBytesMax: 2 ** 20, bytesMax: 2 ** 30, requestsPerSecondPerNode: 1000 };
  const all = { ...settings, ...limits };
  for (let start = 0; start < 2; start++)
    expect(await client.ensureNamespace("tuned", all)).toMatchObject(all);
  for (const [name, value] of Object.entries(settings)) {
    const { code, message } = await errorOf(client.ensureNamespace("default", { [name]: value }));
    expect([code, message]).toEqual(["settings_differ", expect.stringContaining(`${name}:`)]);
  }
  expect((await client.ensureNamespace("default", limits)).bytesMax).toBeNull();
});

claim("ensureNamespace waits for the settings of a namespace that is being created", async () => {
  const [client, other] = [cluster.client(), cluster.client()];
  await other.createNamespace("young");
  client.intercept = async (_request, deliver) => {
    const response = await deliver();
    const headers = { "content-type": "application/json" };
    const put = { method: "PUT", target: "/v1/namespaces/young", headers } as const;
    await other.send({ ...put, body: '{"strict":true}', repeatable: true, accept: [200] });
    return response;
  };
  expect((await client.ensureNamespace("young", { strict: true })).strict).toBe(true);
});

claim("ensureNamespace takes `transactions` for any atomic namespace", async () => {
  const client = cluster.client();
  const options = { kind: "atomic", transactions: true } as const;
  for (const each of [options, options, { kind: "atomic" } as const])
    expect(await client.ensureNamespace("ledger", each)).toMatchObject(options);
  await client.createNamespace("single", { kind: "atomic", transactions: false });
  expect(await client.ensureNamespace("single", options)).toMatchObject({ kind: "atomic" });
});

claim("explain names a key's partition key, if it has one", async () => {
  const client = cluster.client();
  const rule = { delimiter: "/", depth: 2 };
  await client.createNamespace("paths", { partitionKey: rule });
  const explain = async (namespace: string, key: string): Promise<unknown> => {
    const target = `/v1/cluster/explain/${namespace}?${new URLSearchParams({ key })}`;
    const { body } = await client.send({ method: "GET", target, repeatable: true, accept: [200] });
    return JSON.parse(new TextDecoder().decode(body)).partitionKey;
  };
  expect(await explain("paths", "\ufeffü/1/a/b")).toEqual({ ...rule, prefix: "\ufeffü/1/" });
  expect(await explain("paths", "ü/1")).toEqual({ ...rule, prefix: null });
  expect(await explain("default", "ü/1/a")).toBeUndefined();
});

claim("a namespace that another program creates first keeps its settings", async () => {
  const client = cluster.client();
  const race = (name: string) =>
    client.onNextWrite(async (deliver) => {
      await cluster.client(1).createNamespace(name, { defaultTtlSeconds: 1 });
      return await deliver();
    });
  race("raced");
  const error = await errorOf(client.ensureNamespace("raced", { defaultTtlSeconds: 2 }));
  expect(error.code).toBe("settings_differ");
  expect((await client.ensureNamespace("raced")).defaultTtlSeconds).toBe(1);
  race("lost");
  expect((await errorOf(client.createNamespace("lost"))).code).toBe("namespace_exists");
});

claim("after a lost response a creation succeeds only if its settings are stored", async () => {
  const client = cluster.client();
  client.onNextWrite((deliver) => deliver().then(broken));
  expect(await client.createNamespace("whole", { strict: true })).toMatchObject({ strict: true });
  client.onNextWrite(() => cluster.client(1).createNamespace("half").then(broken));
  const error = await errorOf(client.ensureNamespace("half", { strict: true }));
  expect(error).toMatchObject({ code: "namespace_exists", indeterminate: true });
});

claim("a token that may not create the namespace is told the command", async () => {
  const client = cluster.client();
  const problem = { type: "/docs#forbidden", code: "forbidden", detail: "It needs admin" };
  client.onNextWrite(async () => Response.json(problem, { status: 403 }));
  const error = await errorOf(client.ensureNamespace("h", { kind: "counters", windowSeconds: 7 }));
  expect(error.code).toBe("forbidden");
  expect(error.message).toContain("`gyre namespace create h --kind counters --window-seconds 7`");
  for (const [delimiter, word] of [
    ["$", "'$'"],
    ["'", `"'"`],
  ] as const) {
    client.onNextWrite(async () => Response.json(problem, { status: 403 }));
    const refused = await errorOf(
      client.ensureNamespace("h", { partitionKey: { delimiter, depth: 2 } }),
    );
    expect(refused.message).toContain(
      `plain --partition-key-delimiter ${word} --partition-key-depth 2\``,
    );
  }
});

const ATOMIC = "`gyre namespace create absent --kind atomic`";

claim("the error for a missing namespace names the kind that the call needs", async () => {
  const plain = cluster.client(0, { namespace: "absent" });
  const changes = [() => plain.add("k"), () => plain.touch("k", { ttl: 1 }), () => plain.take("k")];
  for (const call of changes) {
    const { message, problem, stack } = await errorOf(call());
    for (const text of [message, problem["detail"], stack]) expect(text).toContain(ATOMIC);
  }
  expect((await errorOf(plain.add("k"))).message).toContain("--kind counters");
  expect((await errorOf(plain.batch([{ op: "take", key: "k" }]))).message).toContain(ATOMIC);
  const atomic = cluster.client(0, { namespace: "absent", atomic: true });
  const calls: ((client: GyreClient) => Promise<unknown>)[] = [
    (client) => client.get("k"),
    (client) => client.put("k", "v"),
    (client) => client.updateJson("k", () => 1),
    (client) => client.listPage(),
    (client) => client.batch([{ op: "get", key: "k" }]),
    (client) => client.mirror(""),
  ];
  for (const call of calls) {
    expect((await errorOf(call(atomic))).message).toContain(ATOMIC);
    expect((await errorOf(call(plain))).message).toContain("create absent --kind plain`");
  }
});

// A program whose first request was a get was told to create a plain namespace, in which its transaction then failed.
claim("the error of a get in a missing namespace warns that the kind is final", async () => {
  const { message } = await errorOf(cluster.client(0, { namespace: "absent" }).get("k"));
  expect(message).toContain(
    "--kind plain`. Its kind cannot change later, and locks and transactions need `--kind atomic`",
  );
});
