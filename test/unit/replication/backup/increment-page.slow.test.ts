import { expect, test } from "bun:test";
import { BACKUP_PAGE_BYTES } from "../../../../src/core/base/limits.ts";
import { isDeletion, type MemberPositions } from "../../../../src/core/records/backup-entry.ts";
import {
  backupPositions,
  incrementPage,
} from "../../../../src/replication/backup/increment-page.ts";
import type {
  BackupPage,
  BackupPageOutcome,
} from "../../../../src/replication/backup/merge-page.ts";
import { done } from "../../../support/hint-cluster.ts";
import { LargeCluster } from "../../../support/large-cluster.ts";

async function positionsOf(cluster: LargeCluster): Promise<MemberPositions> {
  return (await cluster.settle(backupPositions(cluster.node(0).replication)))?.members ?? {};
}

async function changes(cluster: LargeCluster, since: MemberPositions) {
  const pages: BackupPage[] = [];
  let cursor: string | null = null;
  do {
    const page: BackupPageOutcome = await cluster.settle(
      incrementPage(cluster.node(0).replication, since, cursor),
    );
    if (page.status !== "ok") throw new Error(page.status);
    pages.push(page);
    cursor = page.cursor;
  } while (cursor !== null);
  const keys = pages.flatMap(({ entries }) =>
    entries.map(({ entry }) => (isDeletion(entry) ? "-" : "") + entry.key),
  );
  return { keys: keys.sort(), pages };
}

/** Lets the third copies arrive. */
const rest = (cluster: LargeCluster) => cluster.clock.run(cluster.clock.monotonicMs() + 1_000);

test("holds the changed and the deleted keys, and all keys of an unknown database", async () => {
  const cluster = new LargeCluster();
  for (const key of ["same", "changed", "deleted"]) await cluster.put(0, key, "1");
  await rest(cluster);
  const since = await positionsOf(cluster);
  expect((await changes(cluster, since)).keys).toEqual([]);
  await cluster.put(0, "changed", "2");
  await cluster.put(0, "deleted", "", { deleted: true, contentType: "" });
  expect((await changes(cluster, since)).keys).toEqual(["-deleted", "changed"]);
  const other = Object.keys(since).map((node) => [node, { database: "0".repeat(32), sequence: 3 }]);
  expect((await changes(cluster, Object.fromEntries(other))).keys).toEqual([
    "-deleted",
    "changed",
    "same",
  ]);
});

test.each([
  ["rows", 2_200, 1],
  ["bytes", 150, BACKUP_PAGE_BYTES / 64],
])("holds each key once when the pages are full of %s", async (_name, count, valueBytes) => {
  const cluster = new LargeCluster();
  const since = await positionsOf(cluster);
  const want = Array.from({ length: count }, (_, at) => `k${at}`);
  // At an owner, because the fake's ids of forwarded puts repeat after 256.
  const puts = want.flatMap((key) => {
    const request = cluster.putRequest(key, "v".repeat(valueBytes));
    return cluster.positions(key).owners[0]?.coordinator.put(request) ?? [];
  });
  for (const outcome of await cluster.settle(Promise.all(puts))) done(outcome);
  const { keys, pages } = await changes(cluster, since);
  expect([keys, pages.length > 1]).toEqual([want.sort(), true]);
});

test("names the members that are away, and a gap once they are as many as a quorum", async () => {
  const cluster = new LargeCluster();
  const since = await positionsOf(cluster);
  const [one, two] = [cluster.node(1), cluster.node(2)];
  cluster.leave(one);
  expect((await positionsOf(cluster))[one.replication.self]).toBe(null);
  expect((await changes(cluster, since)).pages).toMatchObject([
    { incomplete: [one.replication.self], gaps: [] },
  ]);
  cluster.leave(two);
  expect((await changes(cluster, since)).pages).toMatchObject([{ gaps: [{ policy: "default" }] }]);
});

test.each(["", "1", "x.YQ", "1.Y"])("refuses the cursor %j", async (cursor) => {
  const { replication } = new LargeCluster().node(0);
  expect(await incrementPage(replication, {}, cursor)).toEqual({ status: "bad-cursor" });
});
