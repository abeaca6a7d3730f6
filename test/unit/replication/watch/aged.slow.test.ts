/** What dead keys cost a watch, on whole nodes in virtual time. */
import { afterEach, describe, expect, spyOn, test } from "bun:test";
import { PageRows } from "../../../../src/replication/watch/changes-rows.ts";
import { RowReader } from "../../../../src/storage/rows/row-reader.ts";
import { WatchCluster } from "../../../support/watch-cluster.ts";

const namespace = "aged";
const accept = "text/event-stream; deleted=omit";
let c: WatchCluster;

afterEach(() => c.stop());

function batch(count: number, prefix: string, op: object): Promise<Response> {
  const ops = Array.from({ length: count }, (_, at) => ({ ...op, key: prefix + at }));
  return c.send("POST", `/v1/batch/${namespace}`, { ops });
}

/** Opens and closes a mirror's watch. `rows`: the rows that the sources have read for it. */
async function state(): Promise<{ news: string[]; rows: number }> {
  const spies = [spyOn(RowReader.prototype, "scan"), spyOn(RowReader.prototype, "scanHeads")];
  try {
    const reader = await c.watch("state=true&expiries=false", { namespace, accept });
    await reader.close();
    const found = spies.flatMap(({ mock }) => mock.results.map(({ value }) => value));
    const rows = (found as { rows: unknown[] }[]).flatMap((slice) => slice.rows);
    return { news: reader.news(), rows: rows.length };
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
}

test("a state takes small values from its pages, and reads only the others", async () => {
  c = await WatchCluster.start(3);
  await c.send("PUT", `/v1/namespaces/${namespace}`, {});
  await batch(300, "small", { op: "put", value: btoa("v") });
  await c.send("PUT", `/v1/kv/${namespace}/wide`, "w".repeat(300_000));
  await c.pass(100);
  const reader = await c.watch("state=true&values=true", { namespace, accept });
  const values = reader.of("put").map(({ data }) => data["value"] ?? null);
  expect(values).toEqual([...Array.from({ length: 300 }, () => btoa("v")), null]);
  expect(await c.metric("watch_reads_total")).toBe(1);
});

test("dead keys that only a source without a settled position names cost no read each", async () => {
  c = await WatchCluster.start(3);
  await c.send("PUT", `/v1/namespaces/${namespace}`, {});
  await batch(100, "gone", { op: "put", value: "dg==" });
  await c.pass(100);
  await batch(100, "gone", { op: "delete" });
  await c.pass(100);
  c.nodes.silent.add(2);
  await state();
  c.nodes.silent.clear();
  await c.pass(3_000);
  expect((await state()).news).toEqual(["reset"]);
  expect(await c.metric("watch_reads_total")).toBe(0);
  expect(await state()).toEqual({ news: ["reset"], rows: 0 });
});

describe.each([
  ["plain keys", {}, { op: "put", value: "dg==", ttl: 4 }],
  ["atomic keys", { kind: "atomic" }, { op: "put", value: "dg==", ttl: 4 }],
  ["counters", { kind: "counters", windowSeconds: 4 }, { op: "add", by: 1 }],
])("among dead %s", (_, settings, write) => {
  /** Ends just after a window of the counters has begun. */
  const expire = (): Promise<void> => c.pass(8_100 - (Math.floor(c.nodes.clock.wallMs()) % 4_000));

  async function start(nodes: number, expired: number): Promise<void> {
    c = await WatchCluster.start(nodes);
    await c.send("PUT", `/v1/namespaces/${namespace}`, settings);
    await batch(expired, "expired", write);
    await expire();
  }

  test("the state names them all by default", async () => {
    await start(1, 1);
    await batch(1, "deleted", write);
    await batch(1, "deleted", { op: "delete" });
    const reader = await c.watch("state=true", { namespace, accept: "text/event-stream" });
    expect(new Set(reader.news())).toEqual(
      new Set(["delete deleted0", "delete expired0", "reset"]),
    );
  });

  test("on request the state reads only the live ones, also with an owner away", async () => {
    await start(3, 20);
    await batch(20, "deleted", write);
    await c.pass(100);
    await batch(20, "deleted", { op: "delete" });
    await batch(1, "live", write);
    await c.pass(100);
    for (const at of [0, 1]) {
      const reader = await c.watch("state=true&expiries=false", { namespace, at, accept });
      expect(reader.news()).toEqual(["reset", "put live0"]);
      c.nodes.silent.add(2);
    }
    c.nodes.silent.clear();
    // The pages of a state replace the reads of the other kinds.
    expect(await c.metric("watch_reads_total")).toBe(
      "kind" in settings && settings.kind === "atomic" ? 2 : 0,
    );
  });

  test("a repeated state scans no dead row that an earlier one has met", async () => {
    await start(3, 40);
    await batch(1, "keep", write);
    const remove = async (prefix: string): Promise<void> => {
      await batch(20, prefix, write);
      await c.pass(100);
      await batch(20, prefix, { op: "delete" });
      await c.pass(100);
    };
    await remove("removed");
    const kept = { news: ["reset", "put keep0"] };
    expect(await state()).toEqual({ ...kept, rows: 3 * 61 });
    expect(await state()).toEqual({ ...kept, rows: 3 });
    await remove("removedz");
    expect(await state()).toEqual({ ...kept, rows: 3 * 21 });
    expect(await state()).toEqual({ ...kept, rows: 3 });
    c.nodes.silent.add(2);
    expect(await state()).toEqual({ ...kept, rows: 2 });
    c.nodes.silent.clear();
  });

  test("watchers share one scan for all expiries", async () => {
    await start(1, 260);
    const scan = spyOn(PageRows.prototype, "scan");
    try {
      const readers = await Promise.all([1, 2, 3].map(() => c.open("", { namespace })));
      await c.pass(500);
      for (const prefix of "ab") {
        await batch(1, prefix, write);
        await expire();
        for (const reader of readers) {
          expect([...new Set(reader.news())]).toEqual([`put ${prefix}0`, `delete ${prefix}0`]);
        }
      }
      expect(scan.mock.calls.length).toBe(1);
    } finally {
      scan.mockRestore();
    }
  });
});
