import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { namespaceIdFor } from "../../../../src/core/base/partition-key.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { COUNTERS } from "../../../support/counter-requests.ts";
import { ListCluster, threeRegions } from "../../../support/list-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";

const worlds = fc.record({
  regions: fc.constantFrom(threeRegions(3), threeRegions(9), ["eu", "eu", "eu", "eu", "eu", "us"]),
  hasPartitionKeys: fc.boolean(),
  phase: fc.constantFrom("stable", "stable", "copying", "switched"),
  keys: fc.uniqueArray(
    fc.record({
      name: fc.tuple(fc.nat(3), fc.nat(20)).map(([group, item]) => `${group}:${item}`),
      state: fc.constantFrom("live", "live", "deleted", "only orphaned"),
      // What one of the three owners holds instead of the newest version.
      lagging: fc.constantFrom("the same", "nothing", "the opposite", "an older one"),
      laggard: fc.nat(2),
      orphans: fc.uniqueArray(fc.nat(8), { maxLength: 3 }),
    }),
    { selector: ({ name }) => name, maxLength: 40, size: "max" },
  ),
  prefix: fc.constantFrom("", "", "1", "1:", "2:1"),
  reverse: fc.boolean(),
  wantsValues: fc.boolean(),
  limit: fc.constantFrom(1, 2, 5, 17, 1000),
  runRows: fc.constantFrom(1, 3, 16),
  // One other node stops after it has responded to that many scans.
  victim: fc.nat(7),
  victimScans: fc.nat(4),
  fate: fc.constantFrom("deliver", "refuse", "silence"),
});
type World = typeof worlds extends fc.Arbitrary<infer Value> ? Value : never;

function clusterOf({ regions, hasPartitionKeys, phase, keys }: World): ListCluster {
  const namespaceId = namespaceIdFor(1, hasPartitionKeys ? { delimiter: ":", depth: 1 } : null);
  const cluster = new ListCluster(regions, 3, { namespaceId });
  if (phase !== "stable") {
    const ring = new RebalancingRing(cluster);
    ring.begin([1, 2, 3].map((back) => regions.length - back));
    if (phase === "switched") {
      for (const { replication } of cluster.nodes)
        replication.newShards.haveCopied(ring.document.version);
      ring.switch();
    }
    ring.adopt();
  }
  for (const { name, state, lagging, laggard, orphans } of keys) {
    const owners = cluster.ownersOf(name);
    const isLive = state === "live";
    const others = cluster.nodes.filter((node, i) => orphans.includes(i) && !owners.includes(node));
    cluster.place(name, !isLive, others, 3);
    if (state === "only orphaned") continue;
    const current = owners.filter((_, i) => i !== laggard || lagging === "the same");
    if (lagging === "the opposite") cluster.place(name, !isLive, owners, 1);
    if (lagging === "an older one") cluster.place(name, true, owners, 1);
    cluster.place(name, isLive, current, 2);
  }
  return cluster;
}

test("with quotas forced to 1, lists equal a plain model", async () => {
  let continuations = 0;
  let carried = 0;
  await fc.assert(
    fc.property(worlds, async (world) => {
      const { keys, prefix, reverse, limit, fate, wantsValues } = world;
      const cluster = clusterOf(world);
      cluster.forceQuota(1);
      cluster.forceDeadRuns(world.runRows);
      const victim = cluster.node(1 + (world.victim % (cluster.nodes.length - 1)));
      let scans = 0;
      cluster.drop = (_from, to) =>
        to === victim.id && scans++ >= world.victimScans ? fate : "deliver";
      const listed = await cluster.list({ prefix, reverse, limit, wantsValues });
      const live = keys.filter(({ name, state }) => state === "live" && name.startsWith(prefix));
      const names = live.map(({ name }) => name).sort();
      if (reverse) names.reverse();
      // Every page is full, except for the last, which may be empty.
      const pages = Array.from({ length: Math.floor(names.length / limit) + 1 }, (_, page) =>
        names.slice(page * limit, (page + 1) * limit),
      );
      expect(listed.failure).toBeNull();
      expect(listed.pages).toEqual(pages);
      for (const [name, value] of listed.carried) expect(value).toBe(`${name} 2`);
      carried += listed.carried.size;
      continuations += listed.continuations;
    }),
    { numRuns: 150 },
  );
  expect(continuations).toBeGreaterThan(150);
  expect(carried).toBeGreaterThan(50);
});

const steps = fc.array(
  fc.record({
    writes: fc.array(
      fc.record({
        first: fc.nat(39),
        count: fc.constantFrom(1, 1, 3, 25),
        state: fc.constantFrom("live", "deleted", "deleted", "expiring"),
        // An owner that misses the write, unless it is 3 or more.
        laggard: fc.nat(8),
      }),
      { maxLength: 4 },
    ),
    waitsMs: fc.constantFrom(0, 0, 20_000),
    at: fc.nat(2),
    prefix: fc.constantFrom("", "", "1", "25"),
    reverse: fc.boolean(),
    limit: fc.constantFrom(1, 3, 1000),
  }),
  { minLength: 3, maxLength: 6 },
);

test("lists that skip dead runs equal a plain model, between any writes and expiries", async () => {
  const sizes = fc.record({
    nodes: fc.constantFrom(3, 6),
    runRows: fc.constantFrom(1, 2, 5),
    runsMax: fc.constantFrom(2, 1000),
    quota: fc.constantFrom(1, 1000),
  });
  let runs = 0;
  await fc.assert(
    fc.property(sizes, steps, async ({ nodes, runRows, runsMax, quota }, all) => {
      const cluster = new ListCluster(threeRegions(nodes));
      cluster.forceDeadRuns(runRows, runsMax);
      cluster.forceQuota(quota);
      const liveUntilMs = new Map<string, number>();
      const value = new Uint8Array(0);
      const valueHash = cluster.node(0).replication.env.hasher.hash64(value);
      const empty = { value, valueBytes: 0, valueHash };
      let version = 0;
      for (const { writes, waitsMs, at, prefix, reverse, limit } of all) {
        for (const { first, count, state, laggard } of writes) {
          const dot = dotOf(1, 0, ++version);
          const expiresAtMs = state === "expiring" ? cluster.clock.wallMs() + 15_000 : 0;
          const content =
            state === "deleted" ? { deleted: true, contentType: "" } : { expiresAtMs };
          const siblings = [siblingOf(dot, { ...empty, ...content })];
          for (let n = first; n < first + count; n++) {
            const name = String(n).padStart(2, "0");
            const owners = cluster.ownersOf(name).filter((_, i) => i !== laggard);
            for (const { store } of owners) {
              store.write(cluster.key(name), { context: [dot], siblings }, null);
              store.commit();
            }
            liveUntilMs.set(name, state === "live" ? Number.POSITIVE_INFINITY : expiresAtMs);
          }
        }
        await cluster.clock.run(cluster.clock.monotonicMs() + waitsMs);
        const live = [...liveUntilMs].filter(([, untilMs]) => untilMs > cluster.clock.wallMs());
        const names = live.map(([name]) => name).filter((name) => name.startsWith(prefix));
        const listed = await cluster.list({ at: cluster.node(at), prefix, reverse, limit });
        expect(listed.failure).toBeNull();
        expect(listed.pages.flat()).toEqual(reverse ? names.sort().reverse() : names.sort());
      }
      for (const { replication } of cluster.nodes) {
        expect(replication.deadRuns.size).toBeLessThanOrEqual(runsMax);
        runs += replication.deadRuns.size;
      }
    }),
    { numRuns: 100 },
  );
  expect(runs).toBeGreaterThan(100);
});

test("counts equal a plain model, whichever shards the replicas agree on", async () => {
  const seen = { unmerged: 0, partlyMerged: 0, paged: 0 };
  const rowLimits = fc.constantFrom(1, 3, 1000);
  // Most worlds have a lagging owner in most shards, and are then only listed.
  const laggingKeys = fc.constantFrom(0, 1, 3, 40);
  await fc.assert(
    fc.asyncProperty(worlds, rowLimits, laggingKeys, async (drawn, rows, lagging) => {
      const keys = drawn.keys.map((key, at) =>
        at < lagging ? key : { ...key, lagging: "the same" as const },
      );
      const { prefix, fate, victim, victimScans } = drawn;
      const cluster = clusterOf({ ...drawn, keys });
      cluster.forceQuota(rows);
      const { id } = cluster.node(1 + (victim % (cluster.nodes.length - 1)));
      let requests = 0;
      cluster.drop = (_from, to) => (to === id && requests++ >= victimScans ? fate : "deliver");
      const live = keys.filter(({ name, state }) => state === "live" && name.startsWith(prefix));
      // The second count skips the runs that the first has found.
      for (let run = 0; run < 2; run++) {
        const counted = await cluster.count({ prefix });
        expect(counted).toMatchObject({ count: live.length, failure: null });
        if (counted.rows === 0 && live.length > 1) seen.unmerged++;
        if (counted.rows > 0 && counted.rows < live.length) seen.partlyMerged++;
        if (counted.pages > 2) seen.paged++;
      }
    }),
    { numRuns: 200 },
  );
  for (const times of Object.values(seen)) expect(times).toBeGreaterThan(3);
});

test.each([
  ["atomic", { kind: { kind: "atomic" } }],
  ["counters", COUNTERS],
] as const)(
  "with quotas forced to 1, %s keys are listed unless deleted",
  async (_kind, options) => {
    const cluster = new ListCluster(threeRegions(6), 3, options);
    const names = [..."abcdefghijkl"];
    const change = { op: "add", by: 1, min: null, max: null, expiresAtMs: 0 } as const;
    for (const name of names) {
      const { content: _, ...terms } = cluster.putRequest(name, "");
      await cluster.settle(cluster.node(0).coordinator.change({ ...terms, change }));
    }
    for (const name of names.splice(2, 5)) {
      await cluster.put(0, name, "", { deleted: true, contentType: "" });
    }
    cluster.forceQuota(1);
    const listed = await cluster.list();
    expect(await cluster.count()).toMatchObject({ count: names.length, rows: 0 });
    expect(listed.pages).toEqual([names]);
    expect(listed.continuations).toBeGreaterThan(0);
    expect((await cluster.list({ reverse: true })).pages).toEqual([names.toReversed()]);
  },
);

test("a list whose shards move between two continuations starts over with the new owners", async () => {
  const cluster = new ListCluster(threeRegions(6));
  const ring = new RebalancingRing(cluster);
  ring.give([0, 1, 2]);
  const names = [..."abcdefgh"];
  for (const name of names) cluster.place(name, true, cluster.nodes);
  cluster.forceQuota(1);
  let scans = 0;
  cluster.drop = () => {
    if (++scans !== 2) return "deliver";
    ring.begin([3, 4, 5]);
    ring.switch();
    ring.end();
    ring.adopt(...cluster.nodes.slice(1));
    for (const at of [1, 2]) cluster.node(at).store.rows.clear();
    return "deliver";
  };
  expect((await cluster.list()).pages).toEqual([names]);
  expect(cluster.node(0).sent.map(({ to }) => to)).toContain(cluster.node(3).id);
});
