import { describe, expect, test } from "bun:test";
import { namespaceIdFor } from "../../../../src/core/base/partition-key.ts";
import { ListCluster, threeRegions } from "../../../support/list-cluster.ts";

const PARTITIONED = { namespaceId: namespaceIdFor(1, { delimiter: ":", depth: 2 }) };

function namesOf(count: number, prefix = "k"): string[] {
  return Array.from({ length: count }, (_, i) => prefix + String(i).padStart(4, "0"));
}

function filled(nodes: number, names: readonly string[], options = {}): ListCluster {
  const cluster = new ListCluster(threeRegions(nodes), 3, { partitions: 256, ...options });
  for (const name of names) cluster.place(name);
  return cluster;
}

/** The regions of the other nodes that the first node has asked. */
function regionsAsked(cluster: ListCluster): string[] {
  const asked = new Set(cluster.node(0).sent.map(({ to }) => to));
  const nodes = cluster.nodes.filter(({ id }) => asked.has(id));
  return [...new Set(nodes.map(({ replication }) => replication.region as string))].sort();
}

describe("a general list", () => {
  const names = namesOf(2_000);
  const firstPage = [names.slice(0, 1000)];

  test("of 1,000 keys on 36 nodes scans two regions, and at most 3,000 rows", async () => {
    const cluster = filled(36, names);
    const listed = await cluster.list({ pagesMax: 1 });
    expect(listed).toMatchObject({ pages: firstPage, scans: 24, continuations: 0 });
    expect(listed.rows).toBeGreaterThanOrEqual(2_000);
    expect(listed.rows).toBeLessThanOrEqual(3_000);
    expect(regionsAsked(cluster)).toEqual(["eu", "us"]);
  });

  test("of 1,000 keys on 3 nodes takes two scans of 1,000 rows", async () => {
    const listed = await filled(3, names).list({ pagesMax: 1 });
    expect(listed).toMatchObject({ pages: firstPage, scans: 2, rows: 2_000 });
  });

  test("leaves out a region with a node down, if it needs the next region anyway", async () => {
    const cluster = filled(12, names);
    cluster.down.add(cluster.node(1).id);
    expect(await cluster.list({ pagesMax: 1 })).toMatchObject({ pages: firstPage, scans: 8 });
    expect(regionsAsked(cluster)).toEqual(["ap", "eu"]);
  });

  test("stays in a region with a node down, if its other nodes suffice", async () => {
    const cluster = filled(9, ["k"], { policy: { regions: { eu: 2, us: 1 } } });
    cluster.down.add(cluster.node(3).id);
    expect((await cluster.list({ level: "one" })).pages).toEqual([["k"]]);
    expect(regionsAsked(cluster)).toEqual(["eu"]);
  });

  test("hedges a slow node with quotas", async () => {
    const cluster = filled(12, names);
    cluster.drop = (_from, to) => (to === cluster.node(1).id ? "silence" : "deliver");
    const listed = await cluster.list({ pagesMax: 1 });
    expect(listed.pages).toEqual(firstPage);
    expect(regionsAsked(cluster)).toEqual(["ap", "eu", "us"]);
    expect(listed.rows).toBeLessThan(3_500);
  });

  test("continues only the nodes that run out, with twice the rows each time", async () => {
    const hot = namesOf(1_000, "user:1:");
    const listed = await filled(36, hot, PARTITIONED).list({ pagesMax: 1 });
    // A quota of about 112 rows, then 224, 448 and the rest, from two replicas.
    expect(listed).toMatchObject({ pages: [hot], scans: 30, continuations: 6, rows: 2_000 });
  });

  test("does not continue a node that a hedge has made redundant", async () => {
    const few = names.slice(0, 200);
    const cluster = filled(12, few);
    cluster.forceQuota(1);
    const lost = cluster.node(1);
    cluster.kill(lost);
    expect((await cluster.list()).pages).toEqual([few]);
    // The third region has replaced the lost node, and with it the other nodes of its region.
    const { sent } = cluster.node(0);
    for (const { id, replication } of cluster.nodes) {
      if (replication.region === "us") expect(sent.filter(({ to }) => to === id)).toHaveLength(1);
    }
  });

  test("asks all nodes together, and with quotas, behind many deleted keys", async () => {
    const cluster = filled(12, []);
    for (const [i, name] of names.entries()) cluster.place(name, i >= 1_500);
    // As if they lay in runs too short to be skipped.
    cluster.forceDeadRuns(names.length);
    const listed = await cluster.list({ limit: 10, pagesMax: 1 });
    expect(listed).toMatchObject({ pages: [names.slice(1_500, 1_510)], scans: 3 * 8 });
    const limits = cluster.node(0).sent.map(({ fields }) => fields[5] as number);
    expect(Math.max(...limits)).toBeLessThan(330);
  });
});

describe("a list within a partition key", () => {
  const names = namesOf(25, "user:1:");
  const all = [...names, ...namesOf(25, "user:10:"), "user:1", "user:1;"];

  test.each([3, 12, 36])("takes two scans for each page on %d nodes, both ways", async (nodes) => {
    const cluster = filled(nodes, all, PARTITIONED);
    for (const reverse of [false, true]) {
      const listed = await cluster.list({ prefix: "user:1:", limit: 10, reverse });
      expect(listed.pages.flat()).toEqual(reverse ? names.toReversed() : names);
      expect(listed).toMatchObject({ scans: 2 * 3, rows: 2 * 25 });
    }
  });

  test("is general if the prefix ends before the delimiter", async () => {
    const listed = await filled(12, all, PARTITIONED).list({ prefix: "user:1" });
    expect(listed.pages).toEqual([all.toSorted()]);
  });

  test("works with any two nodes down exactly when a strict get does", async () => {
    const cluster = filled(9, [], PARTITIONED);
    await cluster.put(0, "user:1:a", "v", { consistency: { level: "all" } });
    const at = cluster.nodes.find((node) => !cluster.ownersOf("user:1:").includes(node));
    if (at === undefined) throw new Error("all nodes are owners");
    const others = cluster.nodes.filter((node) => node !== at);
    let failed = 0;
    for (const [i, first] of others.entries()) {
      for (const second of others.slice(i + 1)) {
        cluster.kill(first, second);
        const got = await cluster.get(cluster.nodes.indexOf(at), "user:1:a", { sloppy: false });
        const { pages } = await cluster.list({ at, prefix: "user:1:" });
        expect(pages).toEqual(got.status === "ok" ? [["user:1:a"]] : []);
        if (got.status !== "ok") failed++;
      }
    }
    expect(failed).toBe(3);
  });
});
