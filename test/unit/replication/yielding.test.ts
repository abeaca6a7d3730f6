/** Loops over many small shards or namespaces must end the turn, although none of them fills a slice. */
import { expect, test } from "bun:test";
import { prepareTarget } from "../../../src/cluster/rebalance/forecast.ts";
import { type PartitionId, parseNamespaceId } from "../../../src/core/base/ids.ts";
import { makeKey } from "../../../src/core/base/key.ts";
import { type ActiveLayout, compileLayout } from "../../../src/core/layout/active-layout.ts";
import type { Assignment } from "../../../src/core/layout/layout.ts";
import { forecast } from "../../../src/core/rebalance/plan.ts";
import { nextTurn } from "../../../src/env/worker.ts";
import { NodeUsage } from "../../../src/node/node-usage.ts";
import { incrementPage } from "../../../src/replication/backup/increment-page.ts";
import { checkedLayout } from "../../../src/replication/messages/declaration.ts";
import { syncHorizons } from "../../../src/replication/reaping/horizon-exchange.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { withNamespace } from "../../support/layout-at-once.ts";
import { ReplicationCluster } from "../../support/replication-cluster.ts";
import { recordOf } from "../../support/store-bench.ts";

const hasher = await createTestHasher();

/** Counts the calls of a method in each turn of the event loop. */
function callsByTurn<Name extends string>(
  { clock }: ReplicationCluster,
  target: Record<NoInfer<Name>, (...args: never[]) => unknown>,
  name: Name,
): number[] {
  const turns: number[] = [];
  const inner = target[name].bind(target);
  let calls = 0;
  const endTurn = (): void => {
    turns.push(calls);
    calls = 0;
  };
  target[name] = (...args) => {
    if (calls++ === 0) clock.endOfTurn(endTurn);
    return inner(...args);
  };
  return turns;
}

function withNamespaces(cluster: ReplicationCluster, count: number): ActiveLayout {
  let { document } = checkedLayout(cluster.node(0).replication);
  for (let i = 1; i < count; i++) {
    const created = withNamespace(document, `n${i}`, { name: "default" }, "", {});
    if (created.status !== "next") throw new Error(created.status);
    document = { ...created.document, version: document.version };
  }
  const layout = compileLayout(document);
  for (const { replication } of cluster.nodes)
    Object.assign(replication.membership, { layout: () => layout });
  return layout;
}

/** Node 1 lacks the few rows of each of the sixteen shards. */
function afterAbsence() {
  const cluster = new ReplicationCluster(["eu", "eu"], 2);
  const { antiEntropy, replication, store } = cluster.node(0);
  for (let i = 0; i < 640; i++) store.write(cluster.key(`k${i}`), recordOf(hasher, 1, "v"), null);
  store.commit();
  for (const node of cluster.nodes) while (node.trees.step(1_000));
  const scans = callsByTurn(cluster, store, "scanPositions");
  const round = () =>
    cluster.settle(antiEntropy.roundWith(cluster.node(1).id, checkedLayout(replication)), 600_000);
  return { cluster, scans, round };
}

test("anti-entropy scans one shard in a turn, for each of its four tasks", async () => {
  const { scans, round } = afterAbsence();
  expect(await round()).toBe(640);
  expect(scans[0]).toBe(1);
  expect(Math.max(...scans)).toBeLessThanOrEqual(4);
});

test("a node that is fetching all shards scans none for a round", async () => {
  const { cluster, scans, round } = afterAbsence();
  cluster.node(1).handlers.unitRows = () => new Promise(() => undefined);
  void cluster.node(0).antiEntropy.pullAll(cluster.node(1).id);
  expect([await round(), scans]).toEqual(["busy", []]);
});

test("an incremental backup scans one namespace in a turn", async () => {
  const cluster = new ReplicationCluster(["eu"], 1);
  withNamespaces(cluster, 20);
  const scans = callsByTurn(cluster, cluster.node(0).store, "scanHeads");
  await cluster.settle(incrementPage(cluster.node(0).replication, {}, null));
  expect(Math.max(...scans)).toBe(2);
});

test("the sizes of many namespaces are added up over several turns", async () => {
  const cluster = new ReplicationCluster(["eu"], 1);
  const layout = withNamespaces(cluster, 6);
  const { replication } = cluster.node(0);
  const of = (_namespace: number, isChosen: (partition: number) => boolean) => {
    for (let i = 0; i < 40_000; i++) isChosen(0);
    return { keys: 7, bytes: 7, expiredBytes: 0 };
  };
  const sizes = { isCounted: true, expire: () => undefined, of };
  const sums = callsByTurn(cluster, sizes, "of");
  const usage = new NodeUsage({
    cluster: { ...replication.membership, settings: { get: () => ({ bytesMax: null }) } },
    store: { sizes },
    replication,
    service: { get: () => ({ limiter: { perSecond: () => ({}), totals: () => ({}) } }) },
  } as never);
  const scrape = () => usage.collect().filter(({ name }) => name.endsWith("namespace_keys"));
  const { namespaces } = await cluster.settle(usage.poll.usage(layout, layout.document.namespaces));
  expect(namespaces.map(({ keys }) => keys)).toEqual([7, 7, 7, 7, 7, 7]);
  expect(Math.max(...sums)).toBe(2);
  scrape();
  await cluster.clock.run(cluster.clock.monotonicMs() + 10);
  expect(scrape()).toMatchObject(namespaces.map(() => ({ value: 7 })));
});

test("a page of an increment ends after 64 namespaces, so that it meets its timeout on a busy node", async () => {
  const cluster = new ReplicationCluster(["eu"], 1);
  withNamespaces(cluster, 70);
  const { replication, store } = cluster.node(0);
  for (const id of [64, 65])
    store.write(makeKey(hasher, parseNamespaceId(id), "k"), recordOf(hasher, 1, "v"), null);
  const page = (cursor: string | null) => cluster.settle(incrementPage(replication, {}, cursor));
  expect(await page(null)).toMatchObject({
    // The epochs of the increment's start follow the `~`.
    cursor: expect.stringMatching(/^65\.~/),
    entries: [{ entry: { namespace: 64 } }],
  });
  expect(await page("65.")).toMatchObject({
    cursor: null,
    entries: [{ entry: { namespace: 65 } }],
  });
});

test("the horizons of many shards are collected over several turns", async () => {
  const cluster = new ReplicationCluster(["eu"], 1, { partitions: 8_192 });
  const { replication: r, id } = cluster.node(0);
  const horizons = { of: () => 0 };
  const reads = callsByTurn(cluster, horizons, "of");
  await cluster.settle(syncHorizons({ r, horizons } as never, checkedLayout(r), id));
  expect(Math.max(...reads)).toBe(4_096);
});

/** Makes each step of a computation use up its turn. */
function slowDown({ clock }: ReplicationCluster): void {
  const inner = clock.monotonicMs.bind(clock);
  let reads = 0;
  clock.monotonicMs = () => inner() + 5 * reads++;
}

test("one policy's target is placed over several turns", async () => {
  const cluster = new ReplicationCluster(["eu"], 1, { partitions: 2_048 });
  const { document } = checkedLayout(cluster.node(0).replication);
  const shard = { read: () => [cluster.node(0).id].values() };
  const reads = callsByTurn(cluster, shard, "read");
  const owners = Object.assign([cluster.node(0).id], { [Symbol.iterator]: shard.read });
  const watched = { ...document, assignments: { default: new Array(2_048).fill(owners) } };
  slowDown(cluster);
  await cluster.settle(prepareTarget(cluster.clock, watched));
  expect(forecast(watched)).toEqual(forecast(document));
  await cluster.settle(nextTurn(cluster.clock));
  expect(Math.max(...reads)).toBe(256);
});

test("compiling a layout reads no shard until it is asked for", () => {
  const { document } = checkedLayout(new ReplicationCluster(["eu"], 1).node(0).replication);
  const read: unknown[] = [];
  const get = (target: object, name: string) => read.push(name) && Reflect.get(target, name);
  const watched = new Proxy<Assignment>(document.assignments["default"] ?? [], { get });
  const layout = compileLayout({ ...document, assignments: { default: watched } });
  const owners = [3, 5, 3].map((partition) => layout.owners("default", partition as PartitionId));
  expect([read, new Set(owners).size]).toEqual([["3", "5"], 1]);
});

test("many shards are searched for orphaned rows over several turns, and count as orphaned until then", async () => {
  const cluster = new ReplicationCluster(["eu"], 1, { partitions: 16_384 });
  const { replication, shardTransfer, trees } = cluster.node(0);
  while (trees.step(100_000));
  const change = { moved: 1, leaving: [], isPaused: false, round: null };
  const layout = compileLayout({ ...checkedLayout(replication).document, change });
  Object.assign(replication.membership, { layout: () => layout });
  const lookups = callsByTurn(cluster, layout, "owners");
  expect(shardTransfer.mayHaveOrphans()).toBe(true);
  slowDown(cluster);
  for (const worker of shardTransfer.workers)
    if (worker.name === "left-overs") await cluster.settle(worker.step(), 600_000);
  expect([shardTransfer.mayHaveOrphans(), Math.max(...lookups)]).toEqual([false, 256]);
});
