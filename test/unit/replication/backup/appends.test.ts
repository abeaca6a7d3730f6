/** Backups beside ascending keys that arrive faster than the pages are read. */
import { describe, expect, test } from "bun:test";
import { KEY_ORDER_START, STARTING_OVER } from "../../../../src/core/records/backup-entry.ts";
import { backupPage } from "../../../../src/replication/backup/backup-page.ts";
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

const ALL = { consistency: { level: "all" } } as const;
const OLD = ["a0", "a1", "a2", "log0", "log1", "z0", "z1"];
const PAGES_MAX = 60;

type Read = (cursor: string | null) => Promise<BackupPageOutcome>;

/** Two rows of a node make a page. */
async function filled(cluster = new LargeCluster(["eu", "us", "ap"])): Promise<LargeCluster> {
  for (const { replication } of cluster.nodes) Object.assign(replication, { runRows: 2 });
  for (const key of OLD) await cluster.put(0, key, "v", ALL);
  return cluster;
}

function full(cluster: LargeCluster): Read {
  const { replication, backupRuns } = cluster.node(0);
  return (cursor) => backupPage(replication, backupRuns, cursor ?? KEY_ORDER_START);
}

/** Calls `between` after each page but the last. @throws Error if the pages have no end. */
async function backUp(cluster: LargeCluster, read: Read, between: (page: number) => unknown) {
  let keys: string[] = [];
  const cursors: string[] = [];
  for (let cursor: string | null = null; cursors.length < PAGES_MAX;) {
    const page = (await cluster.settle(read(cursor))) as BackupPage;
    expect(page).toMatchObject({ status: "ok", gaps: [] });
    keys.push(...page.entries.map(({ entry }) => entry.key));
    cursor = page.cursor;
    if (cursor === null)
      return { keys, cursors, hasStartedOver: cursors.includes(STARTING_OVER.cursor) };
    if (cursor === STARTING_OVER.cursor) keys = [];
    await between(cursors.push(cursor));
  }
  throw new Error("The backup has no end");
}

/** Each call appends `count` keys between the old ones, at all nodes in turn. */
function appender(cluster: LargeCluster, count: number): () => Promise<void> {
  let next = 10_000;
  return async () => {
    for (let i = 0; i < count; i++) await cluster.put(next % 3, `log2-${next++}`, "v", ALL);
  };
}

describe("a full backup", () => {
  test("holds the old keys and no appended one, in key order", async () => {
    const cluster = await filled();
    const backup = await backUp(cluster, full(cluster), appender(cluster, 10));
    expect(backup).toMatchObject({ keys: OLD, hasStartedOver: false });
    expect(backup.cursors.length).toBeLessThanOrEqual(5);
  });

  test("leaves out a new key that was written again, also by another node", async () => {
    const cluster = await filled();
    const write = async (page: number): Promise<void> => {
      for (const at of page === 1 ? [0, 0, 1] : []) await cluster.put(at, "m", "v", ALL);
    };
    expect((await backUp(cluster, full(cluster), write)).keys).toEqual(OLD);
  });

  test.each([0, 1])("holds an old key that node %d has overwritten meanwhile", async (at) => {
    const cluster = await filled();
    const overwrite = () => cluster.put(at, "z0", "new", ALL);
    expect((await backUp(cluster, full(cluster), overwrite)).keys).toEqual(OLD);
  });

  test("holds an old write whose owners get their first row of it meanwhile", async () => {
    const cluster = await filled(new LargeCluster());
    const { owners, others } = cluster.positions("y");
    cluster.leave(...owners);
    done(await cluster.putAt(others[0] as (typeof others)[number], "y", "v"));
    await cluster.clock.run(cluster.clock.monotonicMs() + 1_000);
    cluster.comeBack(...owners);
    const { keys } = await backUp(cluster, full(cluster), async (page) => {
      if (page > 1) return;
      await cluster.handOffFor(5_000);
      expect(owners.every(({ store }) => store.read(cluster.key("y")).state === "record")).toBe(
        true,
      );
    });
    expect(keys).toContain("y");
  });

  test("takes new epochs before compaction could drop an old one", async () => {
    const cluster = await filled();
    for (const { replication } of cluster.nodes) Object.assign(replication, { graceMs: 10_000 });
    const { keys } = await backUp(cluster, full(cluster), async (page) => {
      if (page > 1) return;
      await cluster.put(0, "m", "v", ALL);
      await cluster.clock.run(cluster.clock.monotonicMs() + 5_000);
    });
    expect(keys).toContain("m");
  });

  test("ends in ring order beside appends that it cannot leave out", async () => {
    const cluster = await filled();
    const withoutEpochs: Read = (cursor) => full(cluster)(cursor?.split("~")[0] ?? null);
    const { keys, hasStartedOver } = await backUp(cluster, withoutEpochs, appender(cluster, 3));
    expect(hasStartedOver).toBe(true);
    expect(keys).toEqual(expect.arrayContaining(OLD));
  });

  test("spends none of its budget on repeated pages", async () => {
    const cluster = await filled();
    const read = full(cluster);
    const { cursor } = (await cluster.settle(read(null))) as BackupPage;
    for (let i = 0; i < 40; i++)
      expect(await cluster.settle(read(cursor))).toMatchObject({ entries: { length: 2 } });
  });

  test.each(["~", "~x", "~1~short.1", `~1~${"A".repeat(22)}.-1`])(
    "refuses a cursor that ends with %s",
    async (suffix) => {
      const cluster = await filled();
      const outcome = await cluster.settle(full(cluster)(KEY_ORDER_START + suffix));
      expect(outcome).toEqual({ status: "bad-cursor" });
    },
  );
});

test("an increment leaves the appended keys to the next one", async () => {
  const cluster = await filled();
  const { replication } = cluster.node(0);
  const positions = async () => (await cluster.settle(backupPositions(replication)))?.members ?? {};
  const parent = await positions();
  // A page ends after a slice of 64 rows.
  const append = appender(cluster, 70);
  await append();
  await cluster.put(0, "z0", "changed before", ALL);
  const own = await positions();
  const increment = await backUp(
    cluster,
    (cursor) => incrementPage(replication, parent, cursor),
    () => append().then(() => cluster.put(1, "z0", "changed meanwhile", ALL)),
  );
  expect(increment.keys).toHaveLength(71);
  expect(increment.keys).toContain("z0");
  const next = await backUp(
    cluster,
    (cursor) => incrementPage(replication, own, cursor),
    () => undefined,
  );
  expect(next.keys).toHaveLength(70 * increment.cursors.length + 1);
});
