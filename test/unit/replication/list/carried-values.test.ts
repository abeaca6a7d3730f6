import { expect, test } from "bun:test";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { NEW_SESSION } from "../../../../src/core/records/session.ts";
import { SCAN_REQUEST } from "../../../../src/replication/messages/data-messages.ts";
import { ListCluster, threeRegions } from "../../../support/list-cluster.ts";

const NAMES = [..."abcdefgh"];
const VALUES = { wantsValues: true };

function filled(nodes = 3): ListCluster {
  const cluster = new ListCluster(threeRegions(nodes));
  for (const name of NAMES) cluster.place(name);
  return cluster;
}

/** For each scan that the first node has sent. */
function askedForValues(cluster: ListCluster): boolean[] {
  const scans = cluster.node(0).sent.filter(({ kind }) => kind === "scan");
  return scans.map(({ fields }) => SCAN_REQUEST.decode(fields).wantsValues === true);
}

test.each([3, 9])("on %d nodes, every small value comes with the scans", async (nodes) => {
  const cluster = filled(nodes);
  for (const reverse of [false, true]) {
    const { carried } = await cluster.list({ ...VALUES, reverse, limit: 3 });
    expect(carried).toEqual(new Map(NAMES.map((name) => [name, `${name} 1`])));
  }
  expect((await cluster.list()).carried.size).toBe(0);
});

test("a coordinator that holds every key asks no peer for values", async () => {
  const cluster = filled();
  await cluster.list(VALUES);
  expect(askedForValues(cluster)).toEqual([false]);
});

test("a key on which the owners differ is left to a get, which repairs them", async () => {
  const cluster = filled();
  cluster.place("a", true, [cluster.node(0)], 2);
  cluster.place("b", true, cluster.nodes.slice(1), 2);
  cluster.place("z", true, [cluster.node(0)]);
  const { pages, carried } = await cluster.list(VALUES);
  expect(pages).toEqual([[...NAMES, "z"]]);
  expect([...carried.keys()]).toEqual(NAMES.slice(2));
});

test("a damaged value and a larger one are left to a get", async () => {
  const cluster = filled();
  await cluster.put(0, "b", "x".repeat(513));
  const [sibling] = cluster.node(0).store.rows.get(cluster.key("a").id)?.record.siblings ?? [];
  Object.assign(sibling ?? {}, { value: utf8Encode("a 7") });
  const { pages, carried } = await cluster.list(VALUES);
  expect(pages).toEqual([NAMES]);
  expect([...carried.keys()]).toEqual(NAMES.slice(2));
});

test("atomic keys and sessions keep their gets", async () => {
  const atomic = new ListCluster(threeRegions(3), 3, { kind: { kind: "atomic" } });
  await atomic.put(0, "a", "value");
  expect(await atomic.list(VALUES)).toMatchObject({ pages: [["a"]] });
  expect((await atomic.list(VALUES)).carried.size).toBe(0);
  expect((await filled().list({ ...VALUES, session: NEW_SESSION })).carried.size).toBe(0);
});

test("no scan asks for values before the cluster version has risen", async () => {
  const cluster = filled(9);
  for (const { replication } of cluster.nodes) {
    const { clusterVersion: _, ...document } = replication.membership.layout()?.document ?? {};
    const layout = compileLayout(document as Parameters<typeof compileLayout>[0]);
    Object.assign(replication.membership, { layout: () => layout });
  }
  expect((await cluster.list(VALUES)).pages).toEqual([NAMES]);
  expect(askedForValues(cluster)).not.toContain(true);
});
