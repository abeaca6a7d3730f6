import { beforeEach, describe, expect, test } from "bun:test";
import type { BatchOperation } from "../../../../src/client/client.ts";
import { coalesce } from "../../../../src/client/coalesce/coalesce.ts";
import { LOOKUPS_MAX } from "../../../../src/client/routing/directory.ts";
import { broken, refusal, rejection, silent } from "../../../support/client-net.ts";
import { A, A0, A1, B, B0, keyOf, ScriptedMachines } from "./scripted-machines.ts";

const EVEN = keyOf(0);
const ODD = keyOf(1);
let machines: ScriptedMachines;

beforeEach(() => {
  machines = new ScriptedMachines();
});

const callsTo = (origin: string): number =>
  machines.net.calls.filter((each) => each === origin).length;
const tableLookups = (): number =>
  machines.lookups.filter(({ target }) => target.endsWith("/owners")).length;

describe("learning", () => {
  test("a key goes to the endpoint until its owner is known and has responded", async () => {
    const client = machines.client();
    const get = () => machines.reached(() => client.get(EVEN));
    expect([await get(), await get(), await get()]).toEqual([[A], [A], [A0]]);
    expect(await machines.reached(() => client.put(EVEN, "v"))).toEqual([A0]);
    expect(machines.lookups.map(({ origin }) => origin)).toEqual([A, A0]);
  });

  test("a first call is sent before the lookup, and does not wait for it", async () => {
    const serve = machines.net.servers.get(A) ?? broken;
    const targets: string[] = [];
    machines.net.servers.set(A, (target, init) => {
      targets.push(target);
      return target.endsWith("/owners") ? new Promise(() => undefined) : serve(target, init);
    });
    expect(await machines.reached(() => machines.client().get(EVEN))).toEqual([A]);
    expect(targets).toEqual([`/v1/kv/default/${EVEN}`, "/v1/namespaces/default/owners"]);
    // A Worker cancels a lookup without settling it.
    machines.serve(A);
    machines.net.pass(5_000);
    await machines.reached(() => machines.client().get(EVEN));
    expect(tableLookups()).toBe(1);
  });

  test("a new client routes its first call by what others have learned", async () => {
    await machines.warmClient();
    const lookups = machines.lookups.length;
    expect(await machines.reached(() => machines.client().put(ODD, "v"))).toEqual([A1]);
    expect(machines.lookups.length).toBe(lookups);
  });

  test.each([false, coalesce] as const)("a wrong guess corrects the table (%#)", async (option) => {
    const client = await machines.warmClient({ coalesce: option });
    const getTwo = () => Promise.all([client.get(EVEN), client.get(keyOf(0, 1))]);
    const reached = async () => [...new Set(await machines.reached(getTwo))];
    machines.members.set(A, [A1, A0]);
    machines.layout++;
    // At most one lookup in a second.
    expect([await reached(), await reached(), tableLookups()]).toEqual([[A0], [A0], 1]);
    machines.net.pass(1_000);
    expect([await reached(), await reached(), tableLookups()]).toEqual([[A0], [A1], 2]);
  });

  test("an endpoint that hides the owners is asked ever less often, and gets no new header", async () => {
    const serve = machines.net.servers.get(A) ?? broken;
    machines.net.servers.set(A, (target, init) =>
      target.endsWith("/owners") ? refusal(404, "route_not_found")() : serve(target, init),
    );
    for (let call = 0; call < 10; call++) {
      expect(await machines.reached(() => machines.client().get(EVEN))).toEqual([A]);
      machines.net.pass(10_000);
    }
    // The lookups are at 0, 10, 20, 40 and 80 s.
    expect(callsTo(A)).toBe(15);
    expect(machines.requests.filter(({ headers }) => headers.has("gyre-layout"))).toEqual([]);
    machines.serve(A);
    machines.net.pass(60_000);
    const client = await machines.warmClient();
    expect(await machines.reached(() => client.get(EVEN))).toEqual([A0]);
  });

  test.each([
    "<html>",
    "{}",
    '{"members":[],"owners":"AA==","width":1,"partitions":16}',
    '{"members":[null],"owners":"AQ==","width":1,"partitions":1}',
  ])("calls work although the table is %s", async (body) => {
    const serve = machines.net.servers.get(A) ?? broken;
    machines.net.servers.set(A, (target, init) =>
      target.endsWith("/owners") ? Promise.resolve(new Response(body)) : serve(target, init),
    );
    const client = await machines.warmClient();
    expect(await machines.reached(() => client.get(EVEN))).toEqual([A]);
  });

  test("more namespaces than it remembers do not cause a lookup for each call", async () => {
    const client = machines.client();
    const getAll = async (): Promise<void> => {
      for (let n = 0; n <= LOOKUPS_MAX; n++) await client.get(EVEN, { namespace: `n${n}` });
    };
    await machines.reached(getAll);
    await machines.reached(getAll);
    expect(tableLookups()).toBe(LOOKUPS_MAX);
    machines.net.pass(600_000);
    await machines.reached(() => client.get(EVEN));
    expect(machines.lookups.at(-1)?.target).toBe("/v1/namespaces/default/owners");
  });

  test("the option must be the export", () => {
    expect(() => machines.client({ routing: true as never })).toThrow("gyre-client/routing");
  });
});

describe("addresses", () => {
  test.each(["http://c:7170", "https://a:7170", "http://a:7170@c", "http://a.c", "ftp://a", ""])(
    "nothing is sent to %j, which lacks the host or scheme of an endpoint",
    async (url) => {
      machines.members.set(A, [url, A1]);
      const client = await machines.warmClient({ token: "secret" });
      expect(await machines.reached(() => client.get(EVEN))).toEqual([A]);
      expect(new Set(machines.net.calls)).toEqual(new Set([A, A1]));
    },
  );

  test("a shared table does not widen the hosts of another client", async () => {
    machines.members.set(A, [B0, A1]);
    const wide = await machines.warmClient();
    expect(await machines.reached(() => wide.get(EVEN))).toEqual([B0]);
    expect(await machines.reached(() => machines.client({ endpoints: A }).get(EVEN))).toEqual([A]);
  });

  test("a port of another cluster gets no key", async () => {
    machines.serve(A0, "theirs");
    const client = await machines.warmClient();
    expect(await machines.reached(() => client.put(EVEN, "v"))).toEqual([A]);
  });

  test("a blocked port fails no write, is tried ever more rarely, and is used once it opens", async () => {
    machines.net.servers.set(A0, broken);
    const client = await machines.warmClient({ retries: 0 });
    for (let call = 0; call < 30; call++) {
      expect(await machines.reached(() => client.put(EVEN, "v"))).toEqual([A]);
      machines.net.pass(5_000);
    }
    expect(callsTo(A0)).toBe(5);
    machines.serve(A0);
    machines.net.pass(300_000);
    const put = () => machines.reached(() => client.put(EVEN, "v"));
    expect([await put(), await put()]).toEqual([[A], [A0]]);
  });
});

describe("failover", () => {
  test("a write that an owner refuses goes to the endpoint, without the header", async () => {
    const client = await machines.warmClient({ endpoints: A });
    machines.net.servers.delete(A0);
    expect(await machines.reached(() => client.put(EVEN, "v"))).toEqual([A]);
    expect(machines.requests[0]?.headers.has("gyre-layout")).toBe(false);
    expect(await machines.reached(() => client.put(ODD, "v"))).toEqual([A1]);
    const calls = callsTo(A0);
    expect(await machines.reached(() => client.put(EVEN, "v"))).toEqual([A]);
    expect(callsTo(A0)).toBe(calls);
    machines.serve(A0);
    machines.net.pass(5_000);
    const put = () => machines.reached(() => client.put(EVEN, "v"));
    expect([await put(), await put()]).toEqual([[A], [A0]]);
  });

  test("a plain write whose response is lost is not sent again", async () => {
    const client = await machines.warmClient();
    machines.net.servers.set(A0, broken);
    expect(await rejection(client.put(EVEN, "v"))).toMatchObject({ maybeSent: true, endpoint: A0 });
    expect(machines.requests).toEqual([]);
  });

  test("a silent machine fails one write, and not one for each member", async () => {
    const client = await machines.warmClient();
    for (const url of [A, A0, A1]) machines.net.servers.set(url, silent(machines.net));
    await rejection(client.put(EVEN, "v", { timeoutMs: 1_000 }));
    expect(await machines.reached(() => client.put(ODD, "v"))).toEqual([B]);
  });

  test("one retry is enough to leave a machine that is full", async () => {
    const client = await machines.warmClient({ retries: 1 });
    for (const url of [A, A0, A1]) machines.net.servers.set(url, refusal(507, "disk_full"));
    expect(await machines.reached(() => client.put(EVEN, "v"))).toEqual([B]);
  });

  test("a program that only writes routes by the next machine, and returns to the first", async () => {
    const client = await machines.warmClient();
    const put = () => machines.reached(() => client.put(EVEN, "v"));
    for (const url of [A, A0, A1]) machines.net.servers.delete(url);
    expect([await put(), await put(), await put(), await put()]).toEqual([[B], [B], [B], [B0]]);
    for (const url of [A, A0, A1]) machines.serve(url);
    machines.net.pass(5_000);
    expect([await put(), await put(), await put()]).toEqual([[B0], [A], [A0]]);
  });
});

describe("batches", () => {
  const KEYS = [EVEN, ODD, keyOf(0, 1), keyOf(1, 1)];
  const gets = (keys: readonly string[]): BatchOperation[] =>
    keys.map((key) => ({ op: "get", key }));
  const parts = () => machines.requests.map(({ origin, keys }) => [origin, ...keys]);
  const SPLIT = [
    [A0, EVEN, keyOf(0, 1)],
    [A1, ODD, keyOf(1, 1)],
  ];

  test("a batch is split by owner, and its results keep their order", async () => {
    const results = await (await machines.warmClient()).batch(gets(KEYS));
    expect(results.map((result) => result.text())).toEqual(KEYS);
    expect(parts()).toEqual(SPLIT);
  });

  test("coalesced calls are split by owner", async () => {
    const client = await machines.warmClient({ coalesce });
    expect(await Promise.all(KEYS.map((key) => client.getText(key)))).toEqual(KEYS);
    expect(parts()).toEqual(SPLIT);
  });

  test("a session's batch stays whole, and so does one that a node may refuse whole", async () => {
    const client = await machines.warmClient();
    const many = Array.from({ length: 1_001 }, (_, n) => `key-${n}`);
    await client.session().batch(gets(KEYS));
    await client.batch(gets([...KEYS, EVEN]));
    await client.batch(gets(many));
    expect(machines.requests.map(({ origin }) => origin)).toEqual([A, A, A]);
  });

  test("a part that is lost fails only its own operations, as indeterminate", async () => {
    const client = await machines.warmClient();
    machines.net.servers.set(A1, broken);
    const results = await client.batch([
      { op: "put", key: ODD, text: "v" },
      { op: "get", key: EVEN },
      { op: "get", key: keyOf(1, 1) },
    ]);
    expect(results.map(({ status, error }) => [status, error?.["indeterminate"]])).toEqual([
      [503, true],
      [200, undefined],
      [503, false],
    ]);
    expect(parts()).toEqual([[A0, EVEN]]);
  });

  test("if all parts fail, it rejects with the error that may hide a write", async () => {
    const client = await machines.warmClient();
    machines.net.servers.set(A0, refusal(403, "forbidden"));
    machines.net.servers.set(A1, () => new Promise((go) => setTimeout(go, 0)).then(broken));
    const error = await rejection(client.batch(KEYS.map((key) => ({ op: "delete", key }))));
    expect(error).toMatchObject({ maybeSent: true });
  });
});
