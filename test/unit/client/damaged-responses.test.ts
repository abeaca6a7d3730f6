/** A proxy that ends a body by closing its connection can cut it without an error: 1000000 was once read as 100. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { type GyreClient, GyreConnectionError } from "../../../src/client/client.ts";
import { ClientCluster, type WatchedClient } from "../../support/client-cluster.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
let keys = 0;
beforeAll(async () => {
  cluster = await ClientCluster.start();
  await cluster.run(() => cluster.client().createNamespace("app", { kind: "atomic" }));
  await cluster.nodes.pass(3_000);
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));

/** The client of a key that holds 1000000. Its next responses keep only three bytes. */
async function cutting(count: number, options = {}): Promise<[WatchedClient, string]> {
  const client = cluster.client(0, { namespace: "app", ...options });
  const key = `k${keys++}`;
  await client.put(key, "1000000");
  let left = count;
  client.intercept = async (_, deliver) => {
    const response = await deliver();
    if (left-- <= 0) return response;
    const cut = new Response((await response.text()).slice(0, 3), response);
    cut.headers.delete("content-length");
    return cut;
  };
  return [client, key];
}

type Read = (client: GyreClient, key: string) => Promise<string | undefined>;

const CALLS: Record<string, readonly [read: Read, result: string, stored?: string]> = {
  get: [(client, key) => client.getText(key), "1000000", "1000000"],
  add: [async (client, key) => String((await client.add(key)).value), "1000001", "1000001"],
  take: [async (client, key) => (await client.take(key))?.text(), "1000000"],
  update: [
    async (client, key) => String((await client.updateJson(key, (n = 0) => Number(n) + 1))?.value),
    "1000001",
    "1000001",
  ],
};

for (const [name, [read, result, stored]] of Object.entries(CALLS)) {
  claim(`${name} is repeated after a cut response, and takes effect once`, async () => {
    const [client, key] = await cutting(1);
    expect(await read(client, key)).toBe(result);
    expect(await client.getText(key)).toBe(stored);
  });

  claim(`without retries, ${name} fails for a cut response`, async () => {
    const [client, key] = await cutting(1, { retries: 0 });
    const error = await reasonOf(read(client, key));
    expect(error).toBeInstanceOf(GyreConnectionError);
    expect(error).toMatchObject({ maybeSent: true });
  });
}

claim("the stream of a cut value fails instead of ending", async () => {
  const [client, key] = await cutting(1);
  const read = async () => await new Response((await client.getStream(key))?.body).text();
  expect(String(await reasonOf(read()))).toContain("size is 3 instead of 7");
  expect(await read()).toBe("1000000");
});

claim("a range, a HEAD and a 304 have the size of the whole value, and are not cut", async () => {
  const [client, key] = await cutting(0);
  const send = async (method: string, headers = {}) => {
    const request = { target: `/v1/kv/app/${key}`, repeatable: true, accept: [200, 206, 304] };
    const response = await client.send({ ...request, method: method as "GET", headers });
    return [response.status, response.body.length, response.headers.get("gyre-size")];
  };
  expect(await send("GET", { range: "bytes=0-2" })).toEqual([206, 3, "7"]);
  expect(await send("HEAD")).toEqual([200, 0, "7"]);
  expect(await send("GET", { "if-none-match": "*" })).toEqual([304, 0, "7"]);
});

claim("a node repeats Gyre-Echo, also in a refusal, and refuses a malformed one", async () => {
  const [client, key] = await cutting(0);
  const send = async (target: string, echo: string) => {
    const request = { target, repeatable: true, accept: [200, 400, 404] };
    const response = await client.send({
      ...request,
      method: "GET",
      headers: { "gyre-echo": echo },
    });
    return [response.status, response.headers.get("gyre-echo")];
  };
  expect(await send(`/v1/kv/app/${key}`, "a1")).toEqual([200, "a1"]);
  expect(await send("/v1/kv/app/missing", "a2")).toEqual([404, "a2"]);
  expect(await send("/v1/keys/app", "a3")).toEqual([200, "a3"]);
  expect(await send("/v1/keys/app", "a b")).toEqual([400, null]);
});
