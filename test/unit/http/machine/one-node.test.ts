/** What the manual promises of one node holds of a machine, whichever member has the connection. */
import { afterAll, describe, expect, test } from "bun:test";
import { LARGE_VALUE_BYTES } from "../../../../src/core/base/limits.ts";
import { CHANNEL_HUNG_MS } from "../../../../src/env/local-channel.ts";
import type { GyreNode } from "../../../../src/node.ts";
import { type Call, type Reply, StripedCluster } from "../../../support/striped-cluster.ts";

const LONG = "x".repeat(100_000);
const LARGE = "x".repeat(LARGE_VALUE_BYTES + 1);
const CLOUDFLARE = "/client/v4/accounts/a/storage/kv/namespaces";
const JSON_TYPE = { "content-type": "application/json" };
const CREATE = { "if-none-match": "*" };

type Write = (namespace: string, key: string, headers?: Call["headers"]) => [string, Call];

function put(body: () => NonNullable<Call["body"]>): Write {
  return (namespace, key, headers = {}) => [
    `/v1/kv/${namespace}/${key}`,
    { headers, body: body() },
  ];
}

function batchPut(value: string): Write {
  return (namespace, key, headers) => {
    const ops = [{ op: "put", key, value: btoa(value), ifNoneMatch: headers?.["if-none-match"] }];
    const body = JSON.stringify({ ops });
    return [`/v1/batch/${namespace}`, { method: "POST", headers: JSON_TYPE, body }];
  };
}

const CONDITIONAL_WRITES: Readonly<Record<string, Write>> = {
  short: put(() => "v"),
  long: put(() => LONG),
  large: put(() => LARGE),
  chunked: put(() => new Response("v").body as ReadableStream<Uint8Array>),
  batch: batchPut("v"),
  "large-batch": batchPut(LARGE),
};
const WRITES: Readonly<Record<string, Write>> = {
  ...CONDITIONAL_WRITES,
  delete: (namespace, key) => [`/v1/kv/${namespace}/${key}`, { method: "DELETE" }],
  cloudflare: (namespace, key) => [`${CLOUDFLARE}/${namespace}/values/${key}`, { body: LONG }],
  binding: (namespace, key) => [`/${key}`, { headers: { "gyre-binding": namespace }, body: LONG }],
  bulk: (namespace, key) => [
    `${CLOUDFLARE}/${namespace}/bulk`,
    { body: JSON.stringify([{ key, value: LARGE }]) },
  ],
};

/** Of the write itself, also if it is the only operation of a batch. */
function statusOf({ status, text }: Pick<Reply, "status" | "text">): number {
  return text.startsWith('{"results"') ? JSON.parse(text).results[0].status : status;
}

async function createNamespace(machine: StripedCluster, name: string, settings: object) {
  const call = { headers: JSON_TYPE, body: JSON.stringify(settings) };
  expect((await machine.send(0, `/v1/namespaces/${name}`, call)).status).toBe(201);
  await machine.cluster.pass(1_000);
}

describe("in a cluster of five machines", async () => {
  const machine = await StripedCluster.start(5);
  const { cluster, channel } = machine;
  const { nodes } = cluster.live;
  afterAll(() => cluster.settle(cluster.live.stop()));

  const homeCounters = () => ({ ...(nodes[1] as GyreNode).counters });

  /** A key without a value whose home member is 1, which owns it or does not. */
  async function keyWith(isOwned: boolean, prefix: string): Promise<string> {
    for (let number = 0; number < 30; number++) {
      const key = await machine.keyOfSecond("default", `${prefix}-${isOwned}-${number}-`);
      const { forwards } = homeCounters();
      await machine.send(1, `/v1/kv/default/${key}`, { method: "DELETE" });
      if ((homeCounters().forwards === forwards) === isOwned) return key;
    }
    throw new Error("Found no such key");
  }

  /** The statuses of creates that reach the nodes `at` one shortly after another. */
  async function race(at: readonly number[], write: Write, key: string): Promise<number[]> {
    const racing: Promise<number>[] = [];
    for (const node of at) {
      const begun = machine.begin(node, ...write("default", key, CREATE));
      racing.push(
        begun.then(async (got) => statusOf({ status: got.status, text: await got.text() })),
      );
      await cluster.pass(0.25);
    }
    return (await cluster.settle(Promise.all(racing))).sort();
  }

  describe.each([true, false])("where the machine owns the key: %p", (isOwned) => {
    test.each(Object.entries(WRITES))(
      "the home member decides on a write: %s",
      async (name, write) => {
        const key = await keyWith(isOwned, name);
        const before = homeCounters();
        expect(statusOf(await machine.send(0, ...write("default", key)))).toBeLessThan(300);
        const forwards = before.forwards + Number(!isOwned);
        expect(homeCounters()).toMatchObject({ puts: before.puts + 1, forwards });
      },
    );

    test.each(Object.entries(CONDITIONAL_WRITES))(
      "one create wins a race: %s",
      async (name, write) => {
        const key = await keyWith(isOwned, `race-${name}`);
        expect(await race([0, 1, 0, 1], write, key)).toEqual([204, 412, 412, 412]);
      },
    );

    test("an upload avoids a home member that hangs", async () => {
      const key = await keyWith(isOwned, "hung");
      channel.freeze(1);
      await machine.send(0, `/v1/kv/default/${key}`);
      await cluster.pass(CHANNEL_HUNG_MS);
      cluster.silent.add(1);
      const { status } = await machine.send(0, `/v1/kv/default/${key}`, { body: LONG });
      cluster.silent.clear();
      channel.thaw(1);
      await cluster.pass(3_000);
      expect(status).toBe(204);
    });
  });
});

describe("on a single server", async () => {
  const machine = await StripedCluster.start(1);
  const { cluster, channel } = machine;
  afterAll(() => cluster.settle(cluster.live.stop()));

  test.each([0, 1])("a namespace that member %d has deleted is gone for the other", async (at) => {
    await createNamespace(machine, "brief", {});
    const deleteAndList = async (): Promise<number[]> => {
      const deleted = await machine.begin(at, "/v1/namespaces/brief", { method: "DELETE" });
      const listed = await machine.begin(1 - at, "/v1/namespaces");
      return [deleted.status, (await listed.text()).indexOf("brief")];
    };
    expect(await cluster.settle(deleteAndList())).toEqual([204, -1]);
  });

  // The last test: the local channel stays down.
  test("no write is acknowledged or stored as a hint while the only owner is down", async () => {
    await createNamespace(machine, "carts", { conflict: "siblings" });
    await createNamespace(machine, "hits", { kind: "counters", windowSeconds: 86_400 });
    const key = await machine.keyOfSecond("carts", "k");
    const counter = `/v1/kv/hits/${await machine.keyOfSecond("hits", "k")}`;
    await machine.send(0, `/v1/kv/carts/${key}`, { body: "old" });
    await machine.send(0, `${counter}?add=100`, { method: "POST" });
    channel.kill(1);
    cluster.silent.add(1);
    await cluster.pass(20_000);
    const writes: [string, Call][] = [
      ...Object.values(WRITES).map((write) => write("carts", key)),
      [`${counter}?add=1`, { method: "POST" }],
      [counter, { method: "DELETE" }],
    ];
    for (const [target, call] of writes) {
      const reply = await machine.send(0, target, call);
      if (target.endsWith("/bulk")) expect(reply.text).toContain(`"unsuccessful_keys":["${key}"]`);
      else expect([target, statusOf(reply)]).toEqual([target, 503]);
    }
    expect(cluster.live.nodes[0]?.counters.fallbackCoordinations).toBe(0);
    cluster.silent.clear();
    await cluster.pass(5_000);
    expect((await machine.send(0, `/v1/kv/carts/${key}`)).text).toBe("old");
    expect((await machine.send(0, counter)).text).toBe("100");
  });
});
