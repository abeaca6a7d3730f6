/** A node that lost its disk rebuilds from co-owners, one of which has unreadable rows. */
import { expect, test } from "bun:test";
import { startWorker } from "../../../../src/env/worker.ts";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

const PAGES = 12;
const PAGE_ROWS = 20;

test("a peer with corrupt rows is not rescanned from the start for each page that has one", async () => {
  const c = new ReplicationCluster(["eu", "us", "ap"], 3, { rebuilding: [0] });
  const [lost, rotting] = [c.node(0), c.node(1)];
  for (let i = 0; i < PAGES * PAGE_ROWS; i++) {
    const text = `k${String(i).padStart(3, "0")}`;
    await c.put(1, text, "v", { consistency: { level: "all" } });
    if (i % PAGE_ROWS === PAGE_ROWS / 2) rotting.store.unreadable.add(c.key(text).id);
  }
  lost.store.rows.clear();
  const { scan } = rotting.handlers;
  let pages = 0;
  Object.assign(rotting.handlers, {
    scan: (fields: readonly unknown[], ...rest: [never]) => {
      pages++;
      return scan?.([...fields.slice(0, 5), PAGE_ROWS] as never, ...rest);
    },
  });
  const workers = [lost, rotting].map(({ replication }) =>
    startWorker(c.clock, replication.env.logger, recoveryWorker(replication), 1),
  );
  while (lost.replication.rebuild.any) await c.clock.run(c.clock.monotonicMs() + 100);
  await c.settle(Promise.all(workers.map((worker) => worker.stop())));
  // Once to find them all, and again when the peer has recovered them.
  expect(pages).toBeLessThanOrEqual(4 * PAGES);
});
