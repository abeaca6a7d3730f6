/** When success may be reported before the finish (rule 5 of docs/internals/transactions.md). */
import { expect, test } from "bun:test";
import { sleep } from "../../../../src/env/worker.ts";
import { routeOf } from "../../../../src/replication/routing/route.ts";
import { NEVER, TransactionCluster } from "../../../support/transaction-cluster.ts";

const ABSENT = { ifNoneMatch: { any: true } } as const;

/** Each finish of node 0 leaves a second late. */
function withSlowFinish(nodes?: number): TransactionCluster {
  const c = new TransactionCluster(nodes);
  c.intercept(0, (step, _key, run) =>
    step === "finish" ? sleep(c.clock, 1_000).then(run) : run(),
  );
  return c;
}

test("success does not wait for keys that are only checked, and they are finished after it", async () => {
  const c = withSlowFinish();
  const outcome = await c.transact(0, [c.check("x", ABSENT), c.set("a", "1")]);
  expect(outcome.status).toBe("committed");
  expect((await c.pending(1, "x"))?.holder).toMatchObject({ primary: "a" });
  expect(await c.text(1, "a")).toBe("1");
  await c.pass(1_500);
  for (const key of ["a", "x"]) expect(await c.pending(1, key)).toBeUndefined();
});

test("the node's next transaction on a checked key waits in the queue, and meets no intent", async () => {
  const c = withSlowFinish();
  await c.transact(0, [c.set("a", "1"), c.check("x", ABSENT)]);
  const next = await c.transact(0, [c.set("b", "1"), c.check("x", ABSENT)]);
  expect(next.status).toBe("committed");
  expect([c.total("transactionsQueued"), c.total("transactionRestarts")]).toEqual([1, 0]);
});

test("a checked key is free for a write if the coordinator dies after its response", async () => {
  const c = new TransactionCluster();
  c.intercept(0, (step, _key, run) => (step === "finish" ? NEVER : run()));
  const outcome = await c.transact(0, [c.set("a", "1"), c.check("x", ABSENT)]);
  expect(outcome.status).toBe("committed");
  expect((await c.put(1, "x", "2")).status).toBe("ok");
  expect(await c.settle(c.together(2, "a", "x"))).toEqual(["1", "2"]);
});

// A response before the finish would leave the intent of `b` in the early backups, and no decision in the late ones.
test("backups of stopped nodes hold an acknowledged transaction, however far apart they are taken", async () => {
  const nodes = 12;
  const c = withSlowFinish(nodes);
  const restored = new TransactionCluster(nodes);
  const layout = c.node(0).replication.membership.layout();
  const ownersOf = (name: string) => (layout && routeOf(layout, c.key(name))?.owners.all) ?? [];
  const names = Array.from({ length: 100 }, (_, i) => `b${i}`);
  const b = names.find((name) => ownersOf(name).every((node) => !ownersOf("a").includes(node)));
  if (b === undefined) throw new Error("Want a key that shares no owner with the primary");
  const backUpOwnersOf = (name: string): void => {
    for (const [at, { store }] of c.nodes.entries()) {
      const stored = store.read(c.key(name));
      if (stored.state === "record")
        restored.node(at).store.write(c.key(name), stored.record, null);
    }
  };

  const outcome = await c.transact(0, [c.set("a", "1"), c.check("x", ABSENT), c.set(b, "2")]);
  expect(outcome.status).toBe("committed");
  backUpOwnersOf(b);
  await c.pass(10_000);
  backUpOwnersOf("a");
  expect(await restored.settle(restored.together(0, "a", b))).toEqual(["1", "2"]);
});
