import { expect, test } from "bun:test";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { newestStamp } from "../../../../src/core/records/record.ts";
import { NEW_SESSION } from "../../../../src/core/records/session.ts";
import type { ListRequest, PutRequest } from "../../../../src/replication/replica/requests.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { ListCluster, threeRegions } from "../../../support/list-cluster.ts";

const KEY = "a";
const DELETED = { deleted: true, contentType: "" };

/** The context that a list at the first node gives for the delete of the key. */
async function listed(
  cluster: ListCluster,
  terms: Partial<ListRequest> = {},
): Promise<PutRequest["context"]> {
  const range = { namespace: cluster.namespace, start: utf8Encode(KEY), end: null, reverse: false };
  const usual = { limit: 1, conflict: "siblings", timeoutMs: 5_000, session: null } as const;
  const request = { ...range, ...usual, isForDelete: true, ...terms };
  const page = await cluster.settle(cluster.node(0).coordinator.list(request));
  if (page.status !== "ok" || page.keys[0] === undefined) throw new Error("The key is not listed");
  const record = page.keys[0].read?.record;
  return record ? { entries: record.context, newestStamp: newestStamp(record) } : null;
}

/** Deletes the key at an owner. Returns the reads that it has sent, and the values that are left. */
async function deleteWith(
  cluster: ListCluster,
  terms: Parameters<ListCluster["put"]>[3],
): Promise<{ readonly hasRead: boolean; readonly left: number }> {
  const owner = cluster.ownersOf(KEY)[0] ?? cluster.node(0);
  const at = cluster.nodes.indexOf(owner);
  owner.sent.length = 0;
  expect((await cluster.put(at, KEY, "", { ...DELETED, ...terms })).status).toBe("ok");
  const hasRead = owner.sent.some(({ kind }) => kind === "read");
  const found = await cluster.get(at, KEY, { conflict: "siblings", consistency: { level: "all" } });
  return { hasRead, left: found.status === "ok" ? found.chosen.length : Number.NaN };
}

/** The first node has missed the key's value. */
function lagging(): ListCluster {
  const cluster = new ListCluster(threeRegions(3));
  cluster.place(KEY, true, cluster.nodes.slice(1));
  return cluster;
}

test("a delete with a list's context reads nothing, and removes a value that its coordinator lacks", async () => {
  const cluster = lagging();
  const terms = { listed: await listed(cluster) };
  expect(await deleteWith(cluster, terms)).toEqual({ hasRead: false, left: 0 });
});

test("it also removes what its coordinator has received since the list", async () => {
  const cluster = lagging();
  const terms = { listed: await listed(cluster) };
  const dot = dotOf(2, 0, 1);
  const { valueHash, value, valueBytes } =
    cluster.node(1).store.rows.get(cluster.key(KEY).id)?.record.siblings[0] ?? siblingOf(dot);
  const siblings = [siblingOf(dot, { value, valueBytes, valueHash })];
  cluster.placeRecord(KEY, { context: [dot], siblings }, [cluster.node(0)]);
  expect(await deleteWith(cluster, terms)).toEqual({ hasRead: false, left: 0 });
});

test("a list's context covers the siblings of every owner that it has scanned", async () => {
  const cluster = new ListCluster(threeRegions(3));
  const [own, other] = [dotOf(1, 0, 1), dotOf(2, 0, 1)];
  cluster.placeRecord(KEY, { context: [own], siblings: [siblingOf(own)] }, [cluster.node(0)]);
  const peers = cluster.nodes.slice(1);
  cluster.placeRecord(KEY, { context: [other], siblings: [siblingOf(other)] }, peers);
  expect((await listed(cluster))?.entries).toEqual([own, other]);
});

test.each([
  ["at one", { level: "one" }],
  ["at local-quorum", { level: "local-quorum" }],
  ["in a session", { session: NEW_SESSION }],
  ["that is not for a delete", { isForDelete: false }],
] as const)("a list %s gives no context", async (_, terms) => {
  const cluster = new ListCluster(threeRegions(3));
  cluster.place(KEY);
  expect(await listed(cluster, terms)).toBeNull();
});

test("where fallbacks can exist, a list gives no context, and a delete reads despite one", async () => {
  const cluster = new ListCluster(threeRegions(6));
  // A sloppy quorum of one owner and a fallback has acknowledged it.
  cluster.place(KEY);
  cluster.place(KEY, true, cluster.ownersOf(KEY).slice(2), 2);
  expect(await listed(cluster)).toBeNull();
  const terms = { listed: { entries: [dotOf(1, 0, 1)], newestStamp: 0 } };
  expect(await deleteWith(cluster, terms)).toEqual({ hasRead: true, left: 0 });
});

test.each([
  ["in a session", { session: { newestStamp: 0, minimum: null } }],
  ["with an idempotency key", { idempotencyKey: "i".repeat(16), bodyDigest: "d".repeat(16) }],
])("a delete %s reads despite a list's context", async (_, terms) => {
  const cluster = lagging();
  const all = { ...terms, listed: await listed(cluster) };
  expect(await deleteWith(cluster, all)).toEqual({ hasRead: true, left: 0 });
});
