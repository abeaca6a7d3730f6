/** Errors of the application's own code pass through a call untouched. So do aborts: see also aborts.slow.test.ts. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import type { GyreClient } from "../../../src/client/client.ts";
import { withLock } from "../../../src/client/coordination/lock.ts";
import { ClientCluster } from "../../support/client-cluster.ts";
import { faultsOf, foreignErrors } from "../../support/foreign-errors.ts";
import { A1, keyOf, ScriptedMachines } from "./routing/scripted-machines.ts";
import { RESET, Script, Stream, settle, sync } from "./watch/scripted-stream.ts";

let cluster: ClientCluster;
let runs = 0;
beforeAll(async () => {
  cluster = await ClientCluster.start();
  const settings = { kind: "atomic", transactions: true } as const;
  await cluster.run(() => cluster.client().createNamespace("app", settings));
  await cluster.nodes.pass(3_000);
});
afterAll(() => cluster.stop());

type Fail = () => never;

async function* failing(fail: Fail): AsyncGenerator<Uint8Array> {
  yield await Promise.resolve(new Uint8Array(3));
  fail();
}

const CALLS: Record<string, (client: GyreClient, key: string, fail: Fail) => Promise<unknown>> = {
  "the function of update": (client, key, fail) => client.update(key, fail),
  "the function of updateJson": (client, key, fail) => client.updateJson(key, fail),
  "toJSON in updateJson": (client, key, fail) => client.updateJson(key, () => ({ toJSON: fail })),
  "the function of transact": (client, key, fail) => client.transact([key], fail),
  "the work of withLock": (client, key, fail) =>
    withLock(client, key, fail, { clock: cluster.lockClock }),
  "onProgress of count": (client, prefix, onProgress) => client.count({ prefix, onProgress }),
  "onProgress of deleteAll": async (client, prefix, onProgress) => {
    await client.put(prefix, "v");
    return await client.deleteAll({ prefix, allowPartialPrefix: true, onProgress });
  },
  "an upload's iterator": (client, key, fail) => client.put(key, failing(fail)),
  "an upload's stream": (client, key, pull) => client.put(key, new ReadableStream({ pull })),
  "a stream that is put into a binding": (client, key, pull) =>
    createKVNamespace({ client }).put(key, new ReadableStream({ pull })),
};

test.each(Object.entries(CALLS))("what %s throws passes through", (_name, call) =>
  cluster.run(async () => {
    for (const foreign of foreignErrors()) {
      const client = cluster.client(0, { namespace: "app" });
      const key = `k${runs++}-`;
      let throws = 0;
      const fail = (): never => {
        throws++;
        throw foreign.value;
      };
      expect(await faultsOf(call(client, key, fail), foreign)).toEqual([]);
      expect(throws).toBe(1);
      expect(await client.getText(key)).toBeUndefined();
    }
  }),
);

test("a batch that is split rejects with the reason, although another part has results", async () => {
  for (const foreign of foreignErrors()) {
    const machines = new ScriptedMachines();
    const client = await machines.warmClient();
    const controller = new AbortController();
    machines.net.servers.set(A1, () => new Promise(() => undefined));
    const gets = [keyOf(0), keyOf(1)].map((key) => ({ op: "get", key }) as const);
    const faults = faultsOf(client.batch(gets, { signal: controller.signal }), foreign);
    await settle();
    expect(machines.requests).toHaveLength(1);
    controller.abort(foreign.value);
    expect(await faults).toEqual([]);
  }
});

const SEVEN_KEYS = [..."abcdefg"];

test.each([{ key: "k" }, { keys: SEVEN_KEYS }])(
  "what onRetry throws passes through a watch of %j",
  async (subject) => {
    for (const foreign of foreignErrors()) {
      const streams = SEVEN_KEYS.map(() => new Stream(sync("1")));
      const onRetry = (): never => {
        throw foreign.value;
      };
      const events = new Script(streams).client.watch({ ...subject, onRetry });
      await events.next();
      const faults = faultsOf(events.next(), foreign);
      await streams[0]?.break();
      expect(await faults).toEqual([]);
    }
  },
);

test.each([0, 1, 2])("an abort after %d turns ends a watch, and fails a mirror", async (turns) => {
  for (const foreign of foreignErrors()) {
    const controller = new AbortController();
    const { signal } = controller;
    if (turns === 0) controller.abort(foreign.value);
    const faults = faultsOf(new Script([new Stream(RESET)]).client.mirror("", { signal }), foreign);
    const next = new Script([new Stream()]).client.watch({ signal }).next();
    if (turns === 2) await settle();
    controller.abort(foreign.value);
    expect(await next).toMatchObject({ done: true });
    expect(await faults).toEqual([]);
  }
});

test("an abort of synced rejects with its reason, and leaves the mirror open", async () => {
  for (const foreign of foreignErrors()) {
    const mirror = await new Script([new Stream(RESET, sync("1")), new Stream()]).client.mirror("");
    const controller = new AbortController();
    const faults = faultsOf(mirror.synced({ signal: controller.signal }), foreign);
    controller.abort(foreign.value);
    expect(await faults).toEqual([]);
    expect(mirror.keys()).toEqual([]);
    mirror.close();
  }
});
