import { expect, test } from "bun:test";
import { joinBytes, utf8Encode } from "../../../../src/core/base/bytes.ts";
import { backupTombstone, encodeBackupEntry } from "../../../../src/core/records/backup-entry.ts";
import { withoutValues } from "../../../../src/core/records/record.ts";
import { ByteStream } from "../../../../src/env/byte-stream.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { LargeCluster } from "../../../support/large-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";

const hasher = await createTestHasher();
const KEYS = 100;

/** The nodes 0 to 2 own all keys. */
function threeOwners(): LargeCluster {
  const cluster = new LargeCluster();
  new RebalancingRing(cluster).give([0, 1, 2]);
  for (const { store } of cluster.nodes) store.isTight = false;
  return cluster;
}

async function load(cluster: LargeCluster, at: number): Promise<string> {
  const value = utf8Encode("v");
  const live = { deleted: false, valueBytes: 1, valueHash: hasher.hash64(value) };
  const siblings = [{ ...backupTombstone(1), ...live }];
  const lines = Array.from({ length: KEYS }, (_, i) =>
    encodeBackupEntry({ namespace: 1, key: `k${i}`, siblings }),
  );
  const stream = ByteStream.of(joinBytes(lines.flatMap((line) => [line, value])));
  const { status } = await cluster.settle(cluster.node(at).coordinator.load("restore", stream));
  await cluster.clock.run(cluster.clock.monotonicMs() + 100);
  return status;
}

const rowsIn = ({ nodes }: LargeCluster): number[] => nodes.map(({ store }) => store.usage().rows);

test.each([0, 4])("a restore through node %d reads and writes in runs", async (at) => {
  const cluster = threeOwners();
  expect(await load(cluster, at)).toBe("ok");
  expect(rowsIn(cluster)).toEqual([KEYS, KEYS, KEYS, 0, 0, 0]);
  expect(cluster.node(at).sent.length).toBeLessThan(KEYS / 2);
});

test.each([0, 4])("a run through node %d needs a majority, and can be repeated", async (at) => {
  const cluster = threeOwners();
  let refusing = [cluster.node(1).id, cluster.node(2).id];
  cluster.also = (_, to, kind) =>
    refusing.includes(to) && kind.startsWith("write") ? "refuse" : "deliver";
  expect(await load(cluster, at)).toBe("quorum-not-reached");
  refusing = [cluster.node(2).id];
  expect(await load(cluster, at)).toBe("ok");
  expect(rowsIn(cluster)).toEqual([KEYS, KEYS, 0, 0, 0, 0]);
});

/** Node 0 finds its disk full at every commit, after the turn's messages have left. */
function failCommits(cluster: LargeCluster): void {
  const { store } = cluster.node(0);
  store.commit = () => cluster.clock.after(0, () => store.rollback());
}

// It reported a full disk, which means that nothing was stored.
test("a run that has left goes on at the other owners if its own commit fails", async () => {
  const cluster = threeOwners();
  failCommits(cluster);
  expect(await load(cluster, 0)).toBe("ok");
  expect(rowsIn(cluster)).toEqual([0, KEYS, KEYS, 0, 0, 0]);
});

test("a nearly full disk refuses a run before it leaves", async () => {
  const cluster = threeOwners();
  failCommits(cluster);
  cluster.node(0).store.isTight = true;
  expect(await load(cluster, 0)).toBe("disk-full");
  expect(rowsIn(cluster)).toEqual([0, 0, 0, 0, 0, 0]);
});

test("a sole owner does not acknowledge a run whose commit fails", async () => {
  const cluster = new LargeCluster();
  new RebalancingRing(cluster).give([0]);
  cluster.node(0).store.isTight = false;
  failCommits(cluster);
  expect(await load(cluster, 0)).toBe("disk-full");
});

test("a present value that cannot be fetched does not stop a restore", async () => {
  const cluster = threeOwners();
  await cluster.put(0, "k0", "lost", { consistency: { level: "all" } });
  for (const { store } of cluster.nodes.slice(0, 3)) {
    const read = store.read.bind(store);
    store.read = (key) => {
      const found = read(key);
      return found.state === "record" ? { ...found, record: withoutValues(found.record) } : found;
    };
  }
  expect((await cluster.get(4, "k0")).status).toBe("quorum-not-reached");
  expect(await load(cluster, 4)).toBe("ok");
});
