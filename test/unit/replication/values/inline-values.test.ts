/** Rows that 0.1.0 has written hold large values inline. */
import { expect, test } from "bun:test";
import { encodeHead } from "../../../../src/core/records/record-codec.ts";
import type { Sibling } from "../../../../src/core/records/version.ts";
import { encodeWrite, WRITE } from "../../../../src/replication/messages/data-messages.ts";
import { done, found } from "../../../support/hint-cluster.ts";
import { LargeCluster, largeBytes } from "../../../support/large-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

const VALUE = largeBytes(1);

test("a write of a large value that the row already holds inline is acknowledged", async () => {
  const source = new LargeCluster();
  const writer = source.positions("k").owners[0] as FakeNode;
  done(await source.putLarge(writer, "k", VALUE));
  const [sibling] = found(await source.getAt(writer, "k")).chosen as readonly [Sibling];
  const record = { context: [sibling.dot], siblings: [{ ...sibling, value: VALUE }] };

  const world = new LargeCluster();
  const [sender, owner] = world.positions("k").owners as [FakeNode, FakeNode];
  const key = world.key("k");
  const { replica, store, self, membership } = owner.replication;
  replica.merge(key, record);
  // An endless chain of promises would let no timer run, so the lookups are limited instead.
  const sideRowsOf = store.sideRowsOf.bind(store);
  let lookups = 0;
  store.sideRowsOf = (name) => {
    if (++lookups > 100) throw new Error("the value is looked up again and again");
    return sideRowsOf(name);
  };
  const fields = encodeWrite(membership.layout()?.version ?? 0, key, record, encodeHead(record));
  const options = { timeoutMs: 5_000, queue: "batch" } as const;
  await world.settle(sender.replication.channel.send(self, WRITE, fields, options));
  expect(owner.replication.counters.replicaWrites).toBe(1);
  expect(lookups).toBeGreaterThan(0);
});
