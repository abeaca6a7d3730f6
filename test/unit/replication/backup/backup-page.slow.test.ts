import { describe, expect, test } from "bun:test";
import { BACKUP_PAGE_BYTES } from "../../../../src/core/base/limits.ts";
import {
  type BackupGap,
  KEY_ORDER_START,
  STARTING_OVER,
} from "../../../../src/core/records/backup-entry.ts";
import { backupPage } from "../../../../src/replication/backup/backup-page.ts";
import type { BackupPage } from "../../../../src/replication/backup/merge-page.ts";
import { diskStalled } from "../../../../src/replication/messages/refusals.ts";
import type { SideRecord } from "../../../../src/storage/contract/record-store.ts";
import { done, type HintCluster } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes, readAll } from "../../../support/large-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const THREE = ["eu", "us", "ap"];

async function pageAt(
  cluster: HintCluster,
  node: FakeNode,
  cursor: string | null,
): Promise<BackupPage> {
  const page = await cluster.settle(backupPage(node.replication, node.backupRuns, cursor));
  if (page.status !== "ok") throw new Error(page.status);
  return page;
}

async function pagesAt(
  cluster: HintCluster,
  node: FakeNode,
  start: string | null,
): Promise<BackupPage[]> {
  let pages: BackupPage[] = [];
  let cursor = start;
  do {
    const page = await pageAt(cluster, node, cursor);
    cursor = page.cursor;
    pages = cursor === STARTING_OVER.cursor ? [] : [...pages, page];
  } while (cursor !== null);
  return pages;
}

/** Each key with its siblings' values, `-` for a tombstone. A key that came twice would show twice. */
async function backUpFrom(
  start: string | null,
  cluster: HintCluster,
  node: FakeNode,
): Promise<{ keys: string[]; gaps: BackupGap[] }> {
  const pages = await pagesAt(cluster, node, start);
  const keys = pages.flatMap(({ entries }) =>
    entries.map(({ entry, values }) => {
      const texts = values.map((value, at) =>
        entry.siblings[at]?.deleted ? "-" : new TextDecoder().decode(value as Uint8Array),
      );
      return `${entry.key}=${texts.sort()}`;
    }),
  );
  return { keys: keys.sort(), gaps: pages.flatMap(({ gaps }) => gaps) };
}

function problems(gaps: readonly BackupGap[]): string[] {
  const all = gaps.flatMap(({ nodes }) =>
    nodes.map(({ id, problem }) => `${Number.parseInt(id, 16) - 1} ${problem}`),
  );
  return [...new Set(all)].sort();
}

/** Puts the key while all its owners are away, and brings them back without a handoff. */
async function putOnFallbacks(cluster: HintCluster, key: string) {
  const { owners, others } = cluster.positions(key);
  cluster.leave(...owners);
  expect(done(await cluster.putAt(others[0] as FakeNode, key, "v")).acks.primary).toBe(0);
  await cluster.clock.run(cluster.clock.monotonicMs() + 1_000);
  cluster.comeBack(...owners);
  return { owners, others };
}

describe.each([
  ["ring", null, "window"],
  ["key", KEY_ORDER_START, "backupRun"],
])("the pages of a cluster backup in %s order", (_, start, message) => {
  const backUp = (cluster: HintCluster, node: FakeNode) => backUpFrom(start, cluster, node);

  test("hold each live key once, and no deleted or expired one", async () => {
    const cluster = new LargeCluster();
    const want: string[] = [];
    for (let i = 0; i < 60; i++) {
      await cluster.put(i % 6, `k${i}`, `v${i}`);
      want.push(`k${i}=v${i}`);
    }
    await cluster.put(0, "deleted", "v");
    await cluster.put(0, "deleted", "", { deleted: true, contentType: "" });
    await cluster.put(0, "expired", "v", { expiresAtMs: cluster.clock.wallMs() + 1 });
    await cluster.clock.run(cluster.clock.monotonicMs() + 100);
    expect(await backUp(cluster, cluster.node(1))).toEqual({ keys: want.sort(), gaps: [] });
  });

  test("merge siblings that no single node has together, and keep a concurrent delete", async () => {
    const cluster = new LargeCluster(THREE);
    const alone = { consistency: { level: "one" }, sloppy: false } as const;
    cluster.also = (_from, _to, kind) => (kind === "write" ? "refuse" : "deliver");
    await cluster.put(0, "k", "a", alone);
    await cluster.put(1, "k", "b", alone);
    await cluster.put(2, "k", "", { ...alone, deleted: true, contentType: "" });
    expect((await backUp(cluster, cluster.node(0))).keys).toEqual(["k=-,a,b"]);
  });

  test("hold a write that only fallbacks have", async () => {
    const cluster = new LargeCluster();
    const { owners } = await putOnFallbacks(cluster, "k");
    expect(await backUp(cluster, owners[0] as FakeNode)).toEqual({ keys: ["k=v"], gaps: [] });
  });

  for (const pass of [1, 2]) {
    test(`hold a write that is handed off right before pass ${pass} over its position`, async () => {
      const cluster = new LargeCluster();
      const { owners, others } = await putOnFallbacks(cluster, "k");
      const key = cluster.key("k");
      const { record } = (others[0] as FakeNode).store.sideRowsOf(key)[0] as SideRecord;
      const handOff = (): void => {
        for (const { replication } of owners.slice(1)) replication.replica.merge(key, record);
        for (const { store } of others) store.dropSideRow(store.sideRowsOf(key));
      };
      let asked = 0;
      cluster.also = (_from, _to, kind) => {
        if (kind === message && asked++ === (pass - 1) * 5) handOff();
        return "deliver";
      };
      const whole = start ?? `0.0..${2 ** 52}`;
      const page = await pageAt(cluster, owners[0] as FakeNode, whole);
      expect(asked).toBe(10);
      expect(page.entries.map(({ entry }) => entry.key)).toEqual(["k"]);
    });
  }

  test("hold a write that only a former owner has", async () => {
    const cluster = new LargeCluster();
    const ring = new RebalancingRing(cluster);
    ring.give([0, 1, 2]);
    await cluster.put(0, "k", "v");
    await cluster.clock.run(cluster.clock.monotonicMs() + 100);
    ring.give([3, 4, 5]);
    expect((await backUp(cluster, cluster.node(4))).keys).toEqual(["k=v"]);
  });

  test("are read again under a layout that another node knows first", async () => {
    const cluster = new LargeCluster();
    const ring = new RebalancingRing(cluster);
    ring.give([0, 1, 2]);
    await cluster.put(0, "k", "v");
    ring.begin([1, 2, 3]);
    ring.adopt(...cluster.nodes.slice(1));
    expect(await backUp(cluster, cluster.node(0))).toEqual({ keys: ["k=v"], gaps: [] });
  });

  test("have no gap with one node down, and name both of two, whether or not they own the shard", async () => {
    const cluster = new LargeCluster();
    new RebalancingRing(cluster).give([0, 1, 2]);
    await cluster.put(0, "k", "v");
    cluster.leave(cluster.node(0));
    expect(await backUp(cluster, cluster.node(1))).toEqual({ keys: ["k=v"], gaps: [] });
    cluster.leave(cluster.node(5));
    const { keys, gaps } = await backUp(cluster, cluster.node(1));
    expect(keys).toEqual(["k=v"]);
    expect(problems(gaps)).toEqual(["0 is down", "5 is down"]);
  });

  test("count neither a rebuilding node nor one that refuses", async () => {
    const cluster = new LargeCluster(THREE, { rebuilding: [1] });
    const refuse = () => Promise.reject(diskStalled());
    Object.assign(cluster.node(2).handlers, { window: refuse, backupRun: refuse });
    expect(problems((await backUp(cluster, cluster.node(0))).gaps)).toEqual([
      "1 is recovering from lost or damaged data",
      "2 has refused (overloaded)",
    ]);
  });

  test("do not count new owners that have not copied their shard", async () => {
    const cluster = new LargeCluster();
    const ring = new RebalancingRing(cluster);
    ring.give([0, 1, 2]);
    ring.begin([2, 3, 4]);
    ring.switch();
    ring.adopt();
    expect(problems((await backUp(cluster, cluster.node(0))).gaps)).toContain(
      "3 lacks some of its shards",
    );
  });

  test("take a value from another owner if a row is damaged, and name a key that a majority has lost", async () => {
    const cluster = new LargeCluster(THREE);
    await cluster.put(0, "k", "v", { consistency: { level: "all" } });
    cluster.node(0).store.unreadable.add(cluster.key("k").id);
    expect(await backUp(cluster, cluster.node(0))).toEqual({ keys: ["k=v"], gaps: [] });
    cluster.node(1).store.unreadable.add(cluster.key("k").id);
    const { gaps } = await backUp(cluster, cluster.node(0));
    expect(gaps.map(({ key }) => key)).toEqual(["k"]);
    expect(problems(gaps)).toEqual(["0 has a damaged row", "1 has a damaged row"]);
  });

  test("stay within their size, and keep a large value readable after it is replaced", async () => {
    const cluster = new LargeCluster();
    const value = largeBytes(1);
    for (let i = 0; i < 16; i++) await cluster.putLarge(cluster.node(0), `k${i}`, value);
    const pages = await pagesAt(cluster, cluster.node(1), start);
    const entries = pages.flatMap((page) => page.entries);
    expect(new Set(entries.map(({ entry }) => entry.key)).size).toBe(16);
    expect(entries.length).toBe(16);
    for (const page of pages)
      expect((page.entries.length - 1) * value.length).toBeLessThan(BACKUP_PAGE_BYTES);
    const { entry, values } = entries[0] as BackupPage["entries"][number];
    await cluster.put(0, entry.key, "small", { consistency: { level: "all" } });
    const read = await cluster.settle(readAll(values[0] as Parameters<typeof readAll>[0]));
    expect(Buffer.compare(read, value)).toBe(0);
  });

  test("refuse a cursor that no page gave", async () => {
    const cluster = new LargeCluster(THREE);
    for (const cursor of [
      "",
      "x",
      "0.0..0",
      `${2 ** 52}.0..1`,
      "0.0.A.1",
      "-1.0..1",
      "kx",
      "k1.1.2.1.",
      "k1.1.0.1.A",
    ]) {
      expect(
        await backupPage(cluster.node(0).replication, cluster.node(0).backupRuns, cursor),
      ).toEqual({
        status: "bad-cursor",
      });
    }
  });
});

describe("a pass in key order", () => {
  const ALL = { consistency: { level: "all" } } as const;

  /** Eight keys, two in a page. `next` reads one page. */
  async function begin(cluster = new LargeCluster(THREE)) {
    for (const { replication } of cluster.nodes) Object.assign(replication, { runRows: 2 });
    for (let i = 0; i < 8; i++) await cluster.put(0, `k${i}`, "v", ALL);
    const pages: BackupPage[] = [];
    const cursor = (): string => pages.at(-1)?.cursor ?? KEY_ORDER_START;
    const next = async () => pages.push(await pageAt(cluster, cluster.node(0), cursor()));
    const finish = async (): Promise<string> => {
      while (pages.at(-1)?.cursor?.startsWith(KEY_ORDER_START)) await next();
      const keys = pages.flatMap(({ entries }) => entries.map(({ entry }) => entry.key));
      return pages.at(-1)?.cursor === null ? keys.join("") : "starts over";
    };
    await next();
    return { cluster, pages, next, finish };
  }
  const WHOLE = "k0k1k2k3k4k5k6k7";

  test("reports the share of the rows as its progress", async () => {
    const { pages, finish } = await begin();
    expect(await finish()).toBe(WHOLE);
    expect(pages.map(({ progress }) => progress)).toEqual([0.25, 0.5, 0.75, 1, 1]);
  });

  test("keeps its count while rows come and go on both sides of it, and pages are repeated", async () => {
    const { cluster, pages, next, finish } = await begin();
    await next();
    await next();
    pages.length = 1;
    for (const key of ["a", "b", "k1", "z"]) await cluster.put(0, key, "v", ALL);
    for (const { store } of cluster.nodes) {
      const keys = [cluster.key("k0"), cluster.key("k7")];
      store.remove(keys.map((key) => ({ key, sequence: store.read(key).sequence })));
    }
    // The new key z is counted, but left out.
    expect(await finish()).toBe("k0k1k2k3k4k5k6");
  });

  test.each([
    [[1, 2], [], WHOLE],
    [[1], [1], WHOLE],
    [[1], [2], "starts over"],
  ])("in which %j each miss a page, and %j the rest: %s", async (absent, gone, outcome) => {
    const { cluster, next, finish } = await begin();
    for (const index of absent) {
      cluster.leave(cluster.node(index));
      await next();
      cluster.comeBack(cluster.node(index));
    }
    cluster.leave(...gone.map((index) => cluster.node(index)));
    expect(await finish()).toBe(outcome);
  });

  test("of twelve members keeps large pages after a repeated one", async () => {
    const cluster = new LargeCluster(Array.from({ length: 12 }, () => "eu"));
    for (let i = 0; i < 100; i++) await cluster.put(0, `k${i}`, "v", ALL);
    const start = `k7.1.${"0".repeat(12)}.0.`;
    await pageAt(cluster, cluster.node(0), start);
    const pages = await pagesAt(cluster, cluster.node(0), start);
    expect(pages.map(({ entries }) => entries.length)).toEqual([100]);
  });

  test("goes on after a gap that was waited out", async () => {
    const { cluster, pages, next, finish } = await begin();
    cluster.leave(cluster.node(1), cluster.node(2));
    await next();
    expect(pages.pop()?.gaps).toHaveLength(1);
    cluster.comeBack(cluster.node(1), cluster.node(2));
    expect(await finish()).toBe(WHOLE);
  });

  test("starts over if the members have lost its count", async () => {
    const { cluster, finish } = await begin();
    for (let i = 0; i < 8; i++) await pageAt(cluster, cluster.node(0), `k${100 + i}.1.000.0.`);
    expect(await finish()).toBe("starts over");
  });

  test.each([
    [[], WHOLE],
    [[5], "starts over"],
  ])("under a new layout, without the members %j: %s", async (absent, outcome) => {
    const cluster = new LargeCluster();
    const ring = new RebalancingRing(cluster);
    ring.give([0, 1, 2]);
    const { finish } = await begin(cluster);
    ring.begin([1, 2, 3]);
    ring.adopt();
    cluster.leave(...absent.map((index) => cluster.node(index)));
    expect(await finish()).toBe(outcome);
  });

  test("starts over if a member's hints do not fit a page", async () => {
    const cluster = new LargeCluster();
    const { owners, others } = cluster.positions("z");
    cluster.leave(...owners);
    await cluster.putLarge(others[0] as FakeNode, "z", new Uint8Array(BACKUP_PAGE_BYTES / 8));
    cluster.comeBack(...owners);
    const { finish } = await begin(cluster);
    expect(await finish()).toBe("starts over");
  });
});
