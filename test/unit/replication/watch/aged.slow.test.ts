/** What dead keys cost a watch, on whole nodes in virtual time. */
import { afterEach, describe, expect, spyOn, test } from "bun:test";
import { PageRows } from "../../../../src/replication/watch/changes-rows.ts";
import { WatchCluster } from "../../../support/watch-cluster.ts";

const namespace = "aged";
const accept = "text/event-stream; deleted=omit";
let c: WatchCluster;

afterEach(() => c.stop());

function batch(count: number, prefix: string, op: object): Promise<Response> {
  const ops = Array.from({ length: count }, (_, at) => ({ ...op, key: prefix + at }));
  return c.send("POST", `/v1/batch/${namespace}`, { ops });
}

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
    expect(await c.metric("watch_reads_total")).toBe(2);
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
