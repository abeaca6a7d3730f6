/** Every call settles, whatever throws inside the client. The clock stands still, so no timeout ends one that hangs. */
import { expect, test } from "bun:test";
import { createClient, type HttpRequest } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { createNet, EU, rejection, silent, stored, US, value } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

const BUG = new Error("A bug");
const RAW = { method: "PUT", target: "/v1/kv/default/k", repeatable: false } as const;

function throwBug(): never {
  throw BUG;
}

test("send without accept is refused before anything is sent", async () => {
  const net = createNet();
  const client = createClient({ endpoints: EU, world: net.world });
  expect(await reasonOf(client.send(RAW as HttpRequest))).toBeInstanceOf(TypeError);
  expect(net.calls).toEqual([]);
});

test("an exception while a response is judged rejects its call, and frees its connection", async () => {
  const net = createNet();
  net.servers.set(EU, stored);
  const client = createClient({ endpoints: EU, world: net.world, connections: 1 });
  const accept = Object.assign([204], { includes: throwBug });
  expect(await reasonOf(client.send({ ...RAW, accept }))).toBe(BUG);
  await client.put("k", "v");
});

test("an exception while a hedge starts rejects its call", async () => {
  const net = createNet();
  let isBroken = false;
  net.servers.set(EU, (target, init) => {
    isBroken = true;
    return silent(net)(target, init);
  });
  net.servers.set(US, value);
  const timeout = (delayMs: number) => (isBroken ? throwBug() : net.world.timeout?.(delayMs));
  // The monitor of the slow attempt polls at shorter intervals.
  const world = {
    ...net.world,
    timeout: (ms: number) => (ms > 1_000 ? timeout : net.world.timeout)?.(ms),
  };
  const client = createClient({ endpoints: [EU, US], world: world as typeof net.world });
  expect(await reasonOf(client.get("k"))).toBe(BUG);
});

test("an exception at the end of a tick rejects its coalesced calls", async () => {
  const net = createNet();
  const client = createClient({
    endpoints: EU,
    world: { ...net.world, timeout: throwBug },
    coalesce,
  });
  const errors = await Promise.all(["a", "b"].map((key) => reasonOf(client.get(key))));
  expect(errors).toEqual([BUG, BUG]);
});

test("the stream of a response that is not accepted is closed", async () => {
  const net = createNet();
  let signal: AbortSignal | null | undefined;
  net.servers.set(EU, (_target, init) => {
    signal = init.signal;
    return Promise.resolve(new Response(new ReadableStream()));
  });
  const client = createClient({ endpoints: EU, world: net.world });
  await rejection(client.send({ ...RAW, method: "GET", streamed: true, accept: [204] }));
  expect(signal?.aborted).toBe(true);
});

test("a refused connection proves nothing if the fetch may have retried, but the write moves on", async () => {
  const net = createNet();
  const world = { ...net.world, sendsOnce: false };
  const alone = createClient({ endpoints: EU, world, retries: 0 });
  expect(await rejection(alone.put("k", "v"))).toMatchObject({ maybeSent: true });
  net.servers.set(US, stored);
  await createClient({ endpoints: ["http://down:1", US], world }).put("k", "v");
});
