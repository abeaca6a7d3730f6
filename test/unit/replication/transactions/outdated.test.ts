import { expect, test } from "bun:test";
import { ConditionWatcher } from "../../../../src/replication/transactions/outdated.ts";
import { TransactionCluster } from "../../../support/transaction-cluster.ts";

// Closing a store syncs it, which can complete a commit. A read of the closed store is fatal.
test("a waiting request's conditions are checked after each write, until the node stops", async () => {
  const c = new TransactionCluster();
  const { coordinator, replication, store } = c.node(0);
  const { key, ...operation } = c.check("a", { seenRevision: 0 });
  const watcher = new ConditionWatcher(replication, coordinator.atomic);
  const budget = { dueMs: c.clock.monotonicMs() + 1_000, isBulk: false };
  watcher.watch([{ index: 0, key, operation }], budget);
  let reads = 0;
  store.read = () => {
    reads++;
    return { state: "absent", sequence: 0 };
  };
  watcher.written(key);
  expect(reads).toBe(1);
  coordinator.atomic.close();
  watcher.written(key);
  await c.pass(10);
  expect(reads).toBe(1);
});
