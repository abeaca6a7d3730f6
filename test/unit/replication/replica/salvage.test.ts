/** A row holds a corrupt value, and beside it the only copy of another write. */
import { describe, expect, test } from "bun:test";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { HybridClock } from "../../../../src/core/records/clock.ts";
import { covers } from "../../../../src/core/records/context.ts";
import { mergeRecords, putSibling } from "../../../../src/core/records/record.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { Replica } from "../../../../src/replication/replica/replica.ts";
import { dotOf } from "../../../simulation/hand-made.ts";
import { SimDisk } from "../../../simulation/sim-disk.ts";
import { SimValueFiles } from "../../../simulation/sim-value-files.ts";
import { siblingOf } from "../../../support/arbitraries.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { largeText, recordWith } from "../../../support/large-rows.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";
import { storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const [OLD, LOST, ONLY, NEW] = [dotOf(0, 1), dotOf(1, 1), dotOf(1, 2), dotOf(2, 1)];

function small(dot: typeof OLD, seen: CausalRecord["context"] = []): CausalRecord {
  const value = utf8Encode("small");
  const fields = { value, valueBytes: value.length, valueHash: hasher.hash64(value) };
  return putSibling(null, seen, siblingOf(dot, fields));
}

/** LOST has replaced OLD. ONLY came through the same coordinator, and has not seen LOST. */
async function damagedRow(damage: "file" | "body" = "file") {
  const [disk, files] = [new SimDisk(), new SimValueFiles()];
  const {
    store,
    clock,
    key: keyOf,
  } = storeOver(hasher, disk.open(), {
    valueFiles: files.open(),
    cacheBytes: 0,
  });
  const key = keyOf("k");
  const lostCopy = async (): Promise<CausalRecord> => {
    if (damage === "body") return small(LOST, [OLD]);
    const writer = store.values.begin(key);
    await writer.write(utf8Encode(largeText("k")));
    return recordWith(small(LOST, [OLD]), await writer.end());
  };
  const [only] = small(ONLY).siblings;
  store.write(key, putSibling(await lostCopy(), [], only as NonNullable<typeof only>), null);
  // The cache always holds the last row.
  store.write(keyOf("other"), small(NEW), null);
  clock.endTurn();
  if (damage === "body") {
    const body = disk.row(key.namespace, key.bytes)?.body as Uint8Array;
    body[Buffer.from(body).indexOf("small")] = 0;
  } else {
    const name = files.names[0] as string;
    files.rot(name, 100_000);
    await expect(store.values.read({ name, node: null }, 0, 10)).rejects.toThrow("corrupt");
  }
  expect(store.read(key).state).toBe("unknown");
  const hybrid = new HybridClock(() => 1_000);
  const replica = new Replica({ store, clock: hybrid, hasher, beforeOverwrite: () => undefined });
  const stored = (): CausalRecord => {
    const found = store.read(key);
    if (found.state !== "record") throw new Error(`The row is ${found.state}`);
    return found.record;
  };
  const dots = () => stored().siblings.map(({ dot }) => dot);
  return { replica, key, lostCopy, stored, dots };
}

describe("the intact sibling of a corrupt value", () => {
  for (const damage of ["file", "body"] as const) {
    test(`is kept when a peer supplies that value (corrupt ${damage})`, async () => {
      const { replica, key, lostCopy, dots } = await damagedRow(damage);
      replica.merge(key, await lostCopy());
      expect(dots()).toEqual([LOST, ONLY]);
    });
  }

  test("is kept when a peer's write replaces that value", async () => {
    const { replica, key, dots } = await damagedRow();
    replica.merge(key, small(NEW, [OLD, LOST]));
    expect(dots()).toEqual([ONLY, NEW]);
  });

  test("is kept when a client's put replaces that value", async () => {
    const { replica, key, dots } = await damagedRow();
    const { content } = new ReplicationCluster(["eu"], 1).putRequest("k", "new", {});
    const context = { entries: [OLD, LOST], newestStamp: 0 };
    replica.coordinate({ key, content, context, session: null, sloppy: false, writeQuorum: 1 });
    expect(dots()).toHaveLength(2);
    expect(dots()).toContainEqual(ONLY);
  });

  test("is given up otherwise, because its context would delete that value and what it replaced", async () => {
    const { replica, key, stored, dots } = await damagedRow();
    replica.merge(key, small(OLD));
    expect(dots()).toEqual([OLD]);
    expect(covers(stored().context, LOST)).toBe(false);
  });

  test("is kept by recovery if only the last owner has that value", async () => {
    const c = new ReplicationCluster(["eu", "us", "ap"], 3);
    const key = c.key("k");
    const lost = small(LOST, [OLD]);
    const head = { ...lost, siblings: lost.siblings.map((one) => ({ ...one, value: null })) };
    const remains = mergeRecords(head, small(NEW));
    for (const [stale, fresh] of [
      [1, 2],
      [2, 1],
    ] as const) {
      const { store, replication } = c.node(0);
      c.node(stale).store.write(key, small(OLD), null);
      c.node(fresh).store.write(key, lost, null);
      store.unreadable.add(key.id);
      store.remains.set(key.id, remains);
      replication.rebuild.noteUnreadable(key);
      await c.settle(Promise.resolve(recoveryWorker(replication).step()));
      expect(store.rows.get(key.id)?.record.siblings.map(({ dot }) => dot)).toEqual([LOST, NEW]);
    }
  });
});
