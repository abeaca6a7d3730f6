/** What whole nodes in distant regions respond when time or a majority is lacking. */
import { expect, test } from "bun:test";
import { sleep } from "../../../../src/env/worker.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const REGIONS = ["eu", "us", "ap"];
const CALLS = 60;

async function start(regions: readonly string[], roundTripMs: number, requestTimeoutMs = 5_000) {
  const c = await DistantCluster.start(regions, roundTripMs, { requestTimeoutMs });
  /** Resolves to "ok", "contended", "unknown" or another status. */
  const send = async (at: number, method: string, path: string, body?: object) => {
    const headers = { "content-type": "application/json" };
    const init = body === undefined ? { method } : { method, headers, body: JSON.stringify(body) };
    const response = await c.live.fetch(`/v1/${path}`, init, at);
    if (response.ok) return "ok";
    const problem = (await response.json()) as { indeterminate?: boolean; contended?: boolean };
    if (problem.indeterminate) return "unknown";
    return problem.contended ? "contended" : String(response.status);
  };
  const addTo = (at: number, ...keys: string[]) =>
    send(at, "POST", "transaction/app", { ops: keys.map((key) => ({ op: "add", key, by: 1 })) });
  const numberAt = async (key: string): Promise<number> => {
    const response = await c.settle(c.live.fetch(`/v1/kv/app/${key}`, {}, 0));
    return response.status === 404 ? 0 : Number(await response.text());
  };
  await c.settle(send(0, "PUT", "namespaces/app", { kind: "atomic", transactions: true }));
  await c.pass(3_000);
  return { c, send, addTo, numberAt };
}

test.each([300, 450, 700, 2_000])(
  "a burst on one key with %d ms succeeds or loses to contention, and the key agrees",
  async (timeoutMs) => {
    const { c, send, addTo, numberAt } = await start(REGIONS, 80, timeoutMs);
    const loads = {
      single: (i: number) => send(i % 3, "POST", "kv/app/single?add=1"),
      primary: (i: number) => addTo(i % 3, "primary", `p${i}`),
      locked: (i: number) => addTo(i % 3, `l${i}`, "locked"),
    };
    for (const [key, load] of Object.entries(loads)) {
      const calls = Array.from({ length: CALLS }, (_, i) => load(i));
      const results = await c.settle(Promise.all(calls));
      expect([key, results.filter((one) => one !== "ok" && one !== "contended")]).toEqual([
        key,
        [],
      ]);
      await c.pass(2_000);
      const successes = results.filter((one) => one === "ok").length;
      expect(await numberAt(key)).toBe(successes);
      // The nodes compete for the first terms, and the finish of a locked key needs a margin.
      if (timeoutMs >= (key === "locked" ? 2_000 : 700)) expect(successes).toBeGreaterThan(0);
    }
  },
);

test("a transaction whose keys could not be finished in time sends no commit", async () => {
  const { c, addTo, numberAt } = await start(REGIONS, 80, 300);
  expect(await c.settle(addTo(0, "a", "b"))).toBe("503");
  await c.pass(2_000);
  expect([await numberAt("a"), await numberAt("b")]).toEqual([0, 0]);
});

test("a transaction that only checks its other keys needs no time for their finish", async () => {
  const { c, send, numberAt } = await start(REGIONS, 80, 300);
  const ops = [
    { op: "add", key: "a", by: 1 },
    { op: "check", key: "b", ifNoneMatch: "*" },
  ];
  expect(await c.settle(send(0, "POST", "transaction/app", { ops }))).toBe("ok");
  expect(await numberAt("a")).toBe(1);
});

test("slow transactions on keys of their own lose no round", async () => {
  const { c, addTo } = await start(REGIONS, 900);
  const calls = Array.from({ length: 10 }, (_, i) =>
    sleep(c.clock, 100 * i).then(() => addTo(0, `a${i}`, `b${i}`, `c${i}`)),
  );
  expect(new Set(await c.settle(Promise.all(calls)))).toEqual(new Set(["ok"]));
  await c.pass(10_000);
  expect(await c.total("gyre_atomic_rounds_lost_total")).toBe(0);
});

test("a transaction with a key that has no majority locks nothing, and is not called contended", async () => {
  const { c, send, addTo } = await start([...REGIONS, ...REGIONS], 80);
  const keys = Array.from({ length: 24 }, (_, i) => `key${i}`);
  c.silent.add(4).add(5);
  await c.pass(30_000);
  const gets = await c.settle(Promise.all(keys.map((key) => send(0, "GET", `kv/app/${key}`))));
  const [lost, healthy] = [keys[gets.indexOf("503")], keys[gets.indexOf("404")]];
  if (lost === undefined || healthy === undefined) throw new Error(`Want both kinds: ${gets}`);
  const before = await c.total("gyre_atomic_write_rounds_total");
  const doomed = [addTo(0, lost, healthy), addTo(0, healthy, lost), addTo(1, lost, healthy)];
  expect(await c.settle(Promise.all(doomed))).toEqual(["503", "503", "503"]);
  expect(await c.total("gyre_atomic_write_rounds_total")).toBe(before);
});
