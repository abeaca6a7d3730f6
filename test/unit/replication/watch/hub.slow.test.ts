/** Watches on whole nodes in virtual time. The simulator checks the promises under faults. */
import { afterEach, describe, expect, test } from "bun:test";
import type { NodeConfig } from "../../../../src/config/node-config.ts";
import {
  decodeId,
  encodeId,
  type Position,
  type WatchId,
} from "../../../../src/replication/watch/position.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { type StreamReader, WatchCluster } from "../../../support/watch-cluster.ts";

const hasher = await createTestHasher();
let c: WatchCluster;

async function start(count = 3, config: Partial<NodeConfig> = {}): Promise<void> {
  c = await WatchCluster.start(count, config);
}

afterEach(() => c.stop());

async function newsAfter(reader: StreamReader, ms = 200): Promise<string[]> {
  await c.pass(ms);
  return reader.news();
}

function altered(id: string, change: (id: WatchId) => Partial<WatchId>): string {
  const decoded = decodeId(hasher, id) as WatchId;
  return encodeId(hasher, { ...decoded, ...change(decoded) });
}

function withPositions(id: string, change: (position: Position, at: number) => Position): string {
  return altered(id, ({ positions }) => ({
    positions: new Map([...positions].map(([tag, position], at) => [tag, change(position, at)])),
  }));
}

function keys(count: number): string[] {
  return Array.from({ length: count }, (_, at) => `k${String(at).padStart(3, "0")}`);
}

function putAll(names: readonly string[], bytes = 1): Promise<unknown> {
  return c.nodes.batch(names.map((key) => ({ op: "put", key, value: btoa("v".repeat(bytes)) })));
}

describe("changes", () => {
  for (const count of [1, 3, 5]) {
    test(`arrive once each, and only those of the prefix, with ${count} nodes`, async () => {
      await start(count);
      await c.put("a:old");
      await c.pass(200);
      const reader = await c.watch("prefix=a:");
      for (const key of ["a:1", "b:1", "a"]) await c.put(key, "v", count - 1);
      expect(await newsAfter(reader)).toEqual(["put a:1"]);
      await c.send("DELETE", "/v1/kv/default/a:1");
      expect(await newsAfter(reader, 6_000)).toEqual(["delete a:1"]);
      expect(await c.metric("watch_passes_total")).toBe(1);
    });
  }

  test("reach a watcher of a new range without waiting for the running poll", async () => {
    await start();
    await c.watch("key=other");
    await c.pass(3_100);
    const openedMs = c.nodes.clock.monotonicMs();
    const reader = await c.watch("key=a");
    await c.put("ab");
    await c.put("a");
    expect(await newsAfter(reader)).toEqual(["put a"]);
    expect((reader.of("put")[0]?.atMs ?? 0) - openedMs).toBeLessThan(100);
  });

  test("cost one read, however many watch them", async () => {
    await start();
    const readers = await Promise.all(keys(100).map(() => c.open("prefix=a")));
    await c.pass(1_000);
    await c.put("a");
    await c.pass(200);
    expect(readers.map((reader) => reader.news())).toEqual(readers.map(() => ["put a"]));
    expect(await c.metric("watch_reads_total")).toBe(1);
  });

  for (const [bytes, what] of [
    [100, "a small value"],
    [20_000, "a value that only the serving node's own row has"],
  ] as const) {
    test(`need no round trip if the polls of a majority agree, with ${what}`, async () => {
      c = await WatchCluster.start(3, {}, 80);
      const reader = await c.watch("values=true");
      await c.pass(2_500);
      const startMs = c.nodes.clock.monotonicMs();
      await c.put("a", "v".repeat(bytes), 1);
      expect(await newsAfter(reader, 500)).toEqual(["put a"]);
      const [event] = reader.of("put");
      expect(event?.data["value"]).toBe(btoa("v".repeat(bytes)));
      expect((event?.atMs ?? Number.NaN) - startMs).toBeLessThan(80);
    });
  }

  test("between widened ranges are neither read nor sent", async () => {
    await start(3, { watch: { ranges: 1 } });
    const [first, last] = [await c.watch("prefix=a"), await c.watch("key=z")];
    for (const key of ["a1", "m", "z", "z1"]) await c.put(key);
    await c.pass(200);
    expect([first.news(), last.news()]).toEqual([["put a1"], ["put z"]]);
    expect(await c.metric("watch_reads_total")).toBe(2);
  });

  test("keep arriving while one node of three is silent", async () => {
    await start();
    const reader = await c.watch("beat=1");
    c.nodes.silent.add(2);
    await c.put("a");
    expect(await newsAfter(reader, 15_000)).toEqual(["put a"]);
    expect(reader.of("sync").length).toBeGreaterThan(10);
    c.nodes.silent.clear();
    expect(await newsAfter(reader, 10_000)).toEqual([]);
  });
});

describe("the state", () => {
  test("is a reset, every key in order over many pages, and then a mark", async () => {
    await start(5, { watch: { pageRows: 7 } });
    await putAll(keys(60));
    await c.pass(200);
    const reader = await c.watch("state=true");
    expect(reader.events.at(-1)?.type).toBe("sync");
    expect(reader.news().sort()).toEqual([...keys(60).map((key) => `put ${key}`), "reset"]);
    expect(reader.events[0]).toMatchObject({ type: "reset", id: "" });
  });

  test("waits for admission, but a later pass does not", async () => {
    let units = 64;
    await start(3, { limitUnits: () => units });
    await c.put("a?ttl=8");
    const reader = await c.open("state=true");
    units = 0;
    expect(await newsAfter(reader, 3_000)).toEqual(["reset"]);
    expect(reader.of("sync")).toEqual([]);
    expect(await c.metric('admission_waiting\\{lane="scan"\\}')).toBe(1);
    units = 64;
    expect(await newsAfter(reader)).toEqual(["put a"]);
    units = 0;
    expect(await newsAfter(reader, 6_000)).toEqual(["delete a"]);
  });
});

describe("an id", () => {
  test("resumes at another node with the keys that have changed since", async () => {
    await start();
    for (const key of ["same", "changed", "gone"]) await c.put(key);
    await c.pass(200);
    const first = await c.watch("state=true");
    await first.close();
    await c.put("changed", "w");
    await c.send("DELETE", "/v1/kv/default/gone");
    await c.pass(200);
    const second = await c.watch("state=true", { at: 2, id: first.lastId });
    expect(second.news().sort()).toEqual(["delete gone", "put changed"]);
  });

  test("gets a reset if it is old, from the future, of another watch, or from before a restore", async () => {
    await start();
    await c.put("a");
    await c.pass(200);
    const { lastId } = await c.watch("state=true");
    const day = 24 * 3_600_000;
    const cases: readonly (readonly [query: string, id: string])[] = [
      ["", altered(lastId, ({ asOfMs }) => ({ asOfMs: asOfMs - day / 3 }))],
      ["", altered(lastId, ({ asOfMs }) => ({ asOfMs: asOfMs + day }))],
      ["", withPositions(lastId, (one, at) => ({ ...one, sequence: at === 0 ? 1e9 : 1 }))],
      ["", withPositions(lastId, (one) => ({ ...one, databaseTag: "before" }))],
      ["&prefix=a", lastId],
      ["&key=a", lastId],
      ["&expiries=false", lastId],
    ];
    for (const [query, id] of cases) {
      const reader = await c.watch(`state=true${query}`, { id });
      expect(reader.news().slice(-2)).toEqual(["reset", "put a"]);
    }
    expect(await c.metric("watch_resets_total")).toBe(cases.length);
  });

  test("outlives one lost disk, whose keys are repeated", async () => {
    await start();
    await c.put("a");
    await c.pass(200);
    const { lastId } = await c.watch("");
    const id = withPositions(lastId, (one, at) =>
      at > 0 ? one : { ...one, databaseTag: "before" },
    );
    expect((await c.watch("", { id })).news()).toEqual(["put a"]);
  });
});

describe("an expiry", () => {
  test("is told for keys from before the watch, after it, and while its reader was away", async () => {
    await start();
    await c.put("before?ttl=3");
    await c.put("away?ttl=20");
    await c.pass(200);
    const reader = await c.watch("");
    await c.put("after?ttl=1");
    expect(await newsAfter(reader, 900)).toEqual(["put after"]);
    expect(await newsAfter(reader, 400)).toEqual(["delete after"]);
    expect(await newsAfter(reader, 6_000)).toEqual(["delete before"]);
    expect(reader.of("delete")[0]?.data).toEqual({ key: "after", expired: true });
    await reader.close();
    await c.pass(15_000);
    expect((await c.watch("", { at: 1, id: reader.lastId })).news()).toEqual(["delete away"]);
  });

  test("is not held up for long by an earlier one whose pass waited for the network", async () => {
    c = await WatchCluster.start(3, {}, 400);
    const reader = await c.watch("state=true");
    await c.put("first?ttl=3");
    await c.put("second?ttl=5");
    expect((await newsAfter(reader, 6_500)).slice(-2)).toEqual(["delete first", "delete second"]);
  });

  test("is left to a reader that asks so, unless it uncovers a sibling", async () => {
    await start();
    await c.send("PUT", "/v1/namespaces/default", { conflict: "siblings" });
    const reader = await c.watch("expiries=false&values=true");
    await c.put("single?ttl=1");
    expect(await newsAfter(reader, 2_000)).toEqual(["put single"]);
    void c.nodes.live.fetch("/v1/kv/default/two", { method: "PUT", body: "lasting" });
    await c.pass(1);
    await c.put("two?ttl=1", "brief", 1);
    await c.pass(2_000);
    expect(reader.of("put").slice(-2)).toMatchObject([
      { data: { value: btoa("brief"), siblings: 2 } },
      { data: { value: btoa("lasting"), siblings: 1 } },
    ]);
  });
});

describe("a mark", () => {
  test("comes every beat, and names a recent time since the request", async () => {
    await start();
    const openedMs = c.nodes.clock.monotonicMs();
    const reader = await c.watch("beat=2");
    await c.pass(10_500);
    const ages = reader.of("sync").map(({ atMs, data }) => atMs - openedMs - Number(data["atMs"]));
    expect(ages).toHaveLength(6);
    expect(ages.filter((ageMs) => ageMs < 0 || ageMs > 1_100)).toEqual([]);
  });

  test("needs a majority: without one, comments come, and then the end", async () => {
    await start();
    const reader = await c.watch("beat=1");
    c.nodes.silent.add(0);
    const cutMs = c.nodes.clock.monotonicMs();
    expect(await newsAfter(reader, 9_000)).toEqual([]);
    expect(reader.comments).toBeGreaterThan(4);
    expect(await newsAfter(reader, 5_000)).toEqual(["end quorum_not_reached"]);
    expect(reader.of("sync").filter(({ atMs }) => atMs > cutMs + 2_500)).toEqual([]);
    expect(reader.isClosed).toBe(true);
  });
});

describe("a reader that stops reading", () => {
  const limits = { watch: { queueBytes: 8_192 } };

  test("holds one queue, and gets every key when it reads again", async () => {
    await start(3, limits);
    const [slow, fast] = [await c.watch("values=true"), await c.watch("values=true")];
    slow.pause();
    await putAll(keys(200), 1_000);
    await c.pass(3_000);
    expect(await c.metric("watch_queued_bytes")).toBeLessThan(3 * 8_192);
    expect(await c.metric("watch_overflows_total")).toBeGreaterThan(0);
    slow.resume();
    await c.pass(6_000);
    for (const reader of [slow, fast]) {
      expect([...new Set(reader.news())].sort()).toEqual(keys(200).map((key) => `put ${key}`));
    }
    expect(await c.metric("watch_queued_bytes")).toBe(0);
  });

  test("is dropped after two minutes", async () => {
    await start(1);
    const reader = await c.watch("");
    reader.pause();
    await c.pass(135_000);
    expect(await c.metric("watchers")).toBe(0);
    reader.resume();
    expect(await newsAfter(reader)).toEqual(["end overloaded"]);
  });

  test("is dropped first when all queues together are too large", async () => {
    await start(1, { watch: { queuesBytes: 50_000 } });
    const [slow, other] = [await c.watch("prefix=k&values=true"), await c.watch("key=a")];
    slow.pause();
    for (const key of keys(5)) await c.put(key, "v".repeat(10_000));
    await c.put("a");
    slow.resume();
    expect((await newsAfter(slow)).at(-1)).toBe("end overloaded");
    expect(other.news()).toEqual(["put a"]);
  });
});

describe("a watch ends", () => {
  test("with 404 when its namespace is deleted, and its id is void in a new one of that name", async () => {
    await start();
    await c.send("PUT", "/v1/namespaces/shop", {});
    const [reader, other] = [await c.watch("", { namespace: "shop" }), await c.watch("")];
    await c.send("DELETE", "/v1/namespaces/shop");
    expect(await newsAfter(reader, 2_000)).toEqual(["end namespace_not_found"]);
    await c.send("PUT", "/v1/namespaces/shop", {});
    expect((await c.watch("", { namespace: "shop", id: reader.lastId })).news()).toEqual(["reset"]);
    await c.put("a");
    expect(await newsAfter(other, 3_000)).toEqual(["put a"]);
  });

  test("with 503 when the node stops, which takes no new one", async () => {
    await start(1);
    const reader = await c.watch("");
    c.node(0).endWatches();
    expect(await newsAfter(reader, 1)).toEqual(["end not_ready"]);
    expect((await c.request("")).status).toBe(503);
  });

  test("when its reader leaves, which frees its place", async () => {
    await start(1, { watch: { watchers: 1 } });
    const reader = await c.watch("");
    expect(await (await c.request("")).json()).toMatchObject({ status: 503, code: "overloaded" });
    await reader.close();
    const next = await c.watch("");
    await c.put("a");
    expect(await newsAfter(next)).toEqual(["put a"]);
  });
});
