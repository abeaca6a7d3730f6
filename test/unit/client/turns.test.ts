/** How the transact and update calls of one client take turns, and how they end when time runs out. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { CallOptions, GyreClient } from "../../../src/client/client.ts";
import { type Ticket, TURN_MS_MAX, Turns } from "../../../src/client/operations/turns.ts";
import { systemWorld } from "../../../src/client/transport/system-world.ts";
import { ClientCluster, type WatchedClient } from "../../support/client-cluster.ts";
import { broken } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

/** What each request takes on its way to the node. */
const DELAY_MS = 100;
const OUT_OF_TIME = { name: "GyreError", contended: true, indeterminate: false };

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
  const settings = { kind: "atomic", transactions: true } as const;
  await cluster.run(() => cluster.client().createNamespace("app", settings));
  await cluster.nodes.pass(3_000);
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const nowMs = (): number => cluster.nodes.clock.monotonicMs();
const times = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i));
const writesOf = ({ sent }: WatchedClient): number =>
  sent.filter(({ headers }) => headers.has("gyre-write-id")).length;

function connect(namespace = "app"): WatchedClient {
  const client = cluster.client(0, { namespace });
  client.intercept = (_, deliver) => cluster.sleep(DELAY_MS).then(deliver);
  return client;
}

/** A client finds out its runtime when it is made. */
function connectInWorker(): WatchedClient {
  const real = Object.getOwnPropertyDescriptor(globalThis, "navigator") as PropertyDescriptor;
  const value = { userAgent: "Cloudflare-Workers" };
  Object.defineProperty(globalThis, "navigator", { value, configurable: true });
  try {
    return connect();
  } finally {
    Object.defineProperty(globalThis, "navigator", real);
  }
}

/** Returns the next count, or undefined to write nothing. */
type Step = (count: number) => number | undefined | Promise<number | undefined>;
type Change = (
  client: GyreClient,
  key: string,
  step: Step,
  options?: CallOptions,
) => Promise<unknown>;
const increment: Step = (count) => count + 1;

const CHANGES: Readonly<Record<string, Change>> = {
  transact: (client, key, step, options) =>
    client.transact(
      [key],
      async ([entry], open) => {
        const next = await step(entry.value?.json<number>() ?? 0);
        if (next !== undefined) open.putJson(key, next);
      },
      options,
    ),
  updateJson: (client, key, step, options) =>
    client.updateJson<number>(key, (count = 0) => step(count), options),
};

for (const [name, change] of Object.entries(CHANGES))
  describe(name, () => {
    /** Starts a call that loses its first attempt, and resolves once it has its turn and runs `step`. */
    const holdTurn = (client: GyreClient, key: string, step: Step) =>
      new Promise<{ call: Promise<unknown> }>((resolve) => {
        let runs = 0;
        const call = change(client, key, async (count) => {
          if (runs++ === 0) return (await cluster.client().add(key, 1, { namespace: "app" })).value;
          resolve({ call });
          return await step(count);
        });
      });
    const hang: Step = () => new Promise(() => undefined);

    claim("20 calls of a client and its sessions all count, and each repeats once", async () => {
      const client = connect();
      const key = `${name}:burst`;
      await Promise.all(
        times(20, (i) => change(i % 2 ? client.session() : client, key, increment)),
      );
      expect(writesOf(client)).toBeLessThan(40);
      expect(await client.getText(key)).toBe("20");
    });

    claim("calls that find no time for their turn write nothing, and say so", async () => {
      const client = connect();
      const key = `${name}:crowd`;
      const startMs = nowMs();
      const calls = times(30, () => change(client, key, increment, { timeoutMs: 2_000 }));
      const errors = (await Promise.allSettled(calls)).flatMap((call) =>
        call.status === "rejected" ? [call.reason] : [],
      );
      expect(nowMs() - startMs).toBeLessThanOrEqual(2_001);
      expect(errors.length).toBeGreaterThanOrEqual(15);
      expect(errors.length).toBeLessThan(26);
      for (const error of errors) expect(error).toMatchObject({ ...OUT_OF_TIME, status: 412 });
      expect(await client.getJson<number>(key)).toBe(30 - errors.length);
    });

    claim("calls that end up writing nothing do not read one after another", async () => {
      const client = connect();
      const startMs = nowMs();
      await Promise.all(
        times(30, () => change(client, `${name}:once`, (n) => (n ? undefined : 1))),
      );
      expect(nowMs() - startMs).toBeLessThan(15 * DELAY_MS);
    });

    claim("a callback that hangs delays only the writers of its key, for one turn", async () => {
      const client = connect();
      const key = `${name}:hang`;
      await holdTurn(client, key, hang);
      const startMs = nowMs();
      const tookMs = (call: Promise<unknown>) => call.then(() => nowMs() - startMs);
      const [writer, ...others] = await Promise.all([
        tookMs(change(client, key, increment)),
        tookMs(change(client, key, () => undefined)),
        tookMs(change(client, `${key}:other`, increment)),
        tookMs(client.transact([key], (_, open) => open.add(`${key}:checked`))),
        tookMs(client.updateJson(key, () => 1, { namespace: "atomic" })),
      ]);
      expect(writer).toBeGreaterThanOrEqual(TURN_MS_MAX);
      expect(writer).toBeLessThan(TURN_MS_MAX + 5 * DELAY_MS);
      expect(Math.max(...others)).toBeLessThan(5 * DELAY_MS);
    });

    claim("a Worker's call waits for no other", async () => {
      const client = connectInWorker();
      await holdTurn(client, `${name}:worker`, hang);
      const startMs = nowMs();
      await change(client, `${name}:worker`, increment);
      expect(nowMs() - startMs).toBeLessThan(5 * DELAY_MS);
    });

    claim("a nested call on the same key ends", async () => {
      const client = connect();
      const key = `${name}:nested`;
      const { call } = await holdTurn(client, key, async () => {
        await change(client, key, increment);
        return undefined;
      });
      await call;
      expect(await client.getText(key)).toBe("2");
    });

    claim("an abort or a timeout ends the wait, and leaves the queue", async () => {
      const client = connect();
      const key = `${name}:abort`;
      const { call } = await holdTurn(client, key, (n) => cluster.sleep(1_000).then(() => n + 1));
      const startMs = nowMs();
      const controller = new AbortController();
      void cluster.sleep(500).then(() => controller.abort("stop"));
      const aborted = reasonOf(change(client, key, increment, { signal: controller.signal }));
      const late = reasonOf(change(client, key, increment, { timeoutMs: 500 }));
      const patient = change(client, key, increment);
      expect(await Promise.all([aborted, late])).toMatchObject(["stop", OUT_OF_TIME]);
      expect(nowMs() - startMs).toBeLessThanOrEqual(501);
      await Promise.all([call, patient]);
      expect(nowMs() - startMs).toBeLessThan(TURN_MS_MAX);
      expect(await client.getText(key)).toBe("3");
    });

    claim("a slow callback leads to no write that its timeout would cut off", async () => {
      const client = connect();
      const slow: Step = () => cluster.sleep(800).then(() => 1);
      const error = await reasonOf(change(client, `${name}:slow`, slow, { timeoutMs: 1_000 }));
      expect([error, writesOf(client)]).toMatchObject([{ ...OUT_OF_TIME, status: 503 }, 0]);
    });

    claim("a repeated read that runs out of time is contention, unless it had plenty", async () => {
      const failureOf = (timeoutMs: number) => {
        const client = connect();
        const key = `${name}:read`;
        const lose: Step = async () => {
          await cluster.client().add(key, 1, { namespace: "app" });
          client.intercept = ({ headers }, deliver) =>
            headers.has("gyre-write-id") ? deliver() : new Promise(() => undefined);
          return 0;
        };
        return reasonOf(change(client, key, lose, { timeoutMs }));
      };
      expect(await failureOf(1_000)).toMatchObject(OUT_OF_TIME);
      expect(await failureOf(10_000)).toMatchObject({ name: "GyreConnectionError" });
    });

    claim("a repeat whose response is lost stays unknown", async () => {
      const client = cluster.client(0, { namespace: "app", retries: 0 });
      const { call } = await holdTurn(client, `${name}:lost`, (count) => {
        client.onNextWrite((deliver) => deliver().then(broken));
        return count + 1;
      });
      expect(await reasonOf(call)).toMatchObject({ maybeSent: true });
    });
  });

claim("transactions that name their keys in different orders do not deadlock", async () => {
  const client = connect();
  const move = (i: number) =>
    client.transact([`ring:${i % 3}`, `ring:${(i + 1) % 3}`], ([from, to], open) =>
      open.add(from.key, -1).add(to.key),
    );
  const startMs = nowMs();
  await Promise.all(times(6, move));
  expect(nowMs() - startMs).toBeLessThan(6 * 4 * DELAY_MS);
});

claim("an update that would make a sibling waits for no turn", async () => {
  const client = connect("default");
  await new Promise<void>((resolve) => {
    let runs = 0;
    const loseThenHang = () =>
      runs++ ? new Promise<string>(() => resolve()) : client.put("k", "1").then(() => "2");
    void client.update("k", loseThenHang, { ifUnchanged: true });
  });
  const startMs = nowMs();
  await client.update("k", () => "3", { ifUnchanged: false });
  expect(nowMs() - startMs).toBeLessThan(5 * DELAY_MS);
});

test("a key keeps no queue once its calls have left, or their turns have lapsed", () => {
  const lapse = new AbortController();
  const turns = new Turns({ ...systemWorld(), timeout: () => lapse.signal });
  const [hung, waiting] = [["a"], ["a", "b"]].map(
    (keys): Ticket => ({ keys, dismissFromMs: 0, wake: () => undefined }),
  ) as [Ticket, Ticket];
  const taken = () => ["a", "b"].filter((key) => turns.isTaken(key));
  turns.join(hung);
  turns.join(waiting);
  expect(taken()).toEqual(["a", "b"]);
  turns.leave(waiting);
  expect(taken()).toEqual(["a"]);
  lapse.abort();
  expect(taken()).toEqual([]);
});
