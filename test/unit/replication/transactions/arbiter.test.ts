import { expect, test } from "bun:test";
import { routeOf } from "../../../../src/replication/routing/route.ts";
import { DELEGATE } from "../../../../src/replication/transactions/delegate-message.ts";
import { laneOf, NEVER, TransactionCluster } from "../../../support/transaction-cluster.ts";

/** A node that is not the arbiter has met another node's intent on a and b, and both keys are 1. */
async function contended() {
  const c = new TransactionCluster();
  const layout = c.node(0).replication.membership.layout();
  const first = layout && routeOf(layout, c.key("arbiter"))?.owners.reads[0];
  const arbiter = c.nodes.findIndex(({ id }) => id === first);
  const [sender, other] = [(arbiter + 1) % 3, (arbiter + 2) % 3];
  c.intercept(other, (step, _key, run) => (step === "commit" ? NEVER : run()));
  const both = [c.add("a", 1), c.add("b", 1)];
  void c.begin(other, both);
  await c.pass(100);
  expect((await c.transact(sender, both)).status).toBe("committed");
  return { c, arbiter, sender, both };
}

test("a request that gives way goes to the arbiter, and so do later ones, until the keys calm down", async () => {
  const { c, sender, both } = await contended();
  expect(c.total("transactionsDelegated")).toBe(1);
  const refused = await c.transact(sender, [c.add("a", 1), c.add("b", -2, 0)]);
  expect(refused).toMatchObject({ status: "refused", index: 1, failure: { value: 1 } });
  expect(c.total("transactionsDelegated")).toBe(2);
  await c.pass(6_000);
  expect((await c.transact(sender, both)).status).toBe("committed");
  expect(c.total("transactionsDelegated")).toBe(2);
});

test.each(["refuse", "lose-answer"] as const)(
  "a transaction takes effect once if the arbiter's link does this: %s",
  async (fate) => {
    const { c, arbiter, sender, both } = await contended();
    c.drop = (_from, _to, kind) => (kind === "delegate" ? fate : "deliver");
    const outcome = c.begin(sender, both);
    await c.pass(200);
    c.down.add(c.node(arbiter).id);
    expect((await c.settle(outcome)).status).toBe("committed");
    expect(c.total("transactionsDelegated")).toBe(2);
    expect(await c.settle(c.together(sender, "a", "b"))).toEqual(["2", "2"]);
  },
);

test("a request is indeterminate if the arbiter may have run it, whatever its next attempt hears", async () => {
  const { c, arbiter, sender, both } = await contended();
  c.drop = (_from, _to, kind) => (kind === "delegate" ? "lose-answer" : "deliver");
  c.intercept(sender, () => Promise.resolve({ status: "overloaded" }));
  const outcome = c.begin(sender, both);
  await c.pass(200);
  c.down.add(c.node(arbiter).id);
  expect(await c.settle(outcome)).toMatchObject({ indeterminate: true });
});

test("a request is indeterminate if the connection breaks after the arbiter has run it", async () => {
  const { c, arbiter, sender, both } = await contended();
  c.drop = (_from, _to, kind) => (kind === "delegate" ? "break-connection" : "deliver");
  c.intercept(sender, () => Promise.resolve({ status: "overloaded" }));
  const outcome = await c.transact(sender, both);
  expect(await c.settle(c.together(arbiter, "a", "b"))).toEqual(["2", "2"]);
  expect(outcome).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
});

test("the arbiter refuses a second copy of a message, and a transaction without a write", async () => {
  const { c, arbiter, sender } = await contended();
  const { fields = [] } = c.node(sender).sent.find(({ kind }) => kind === "delegate") ?? {};
  const { channel } = c.node(sender).replication;
  const options = { timeoutMs: 1_000, queue: "direct" } as const;
  const send = (sent: typeof fields) =>
    c.failure(channel.send(c.node(arbiter).id, DELEGATE, sent, options));
  expect(await send(fields)).toMatchObject({ code: "duplicate" });
  const work = { kind: "write", arrivedMs: 1, rank: 1, retry: laneOf("x") } as const;
  const message = { layoutVersion: 1, namespace: c.namespace.id, id: "x", keys: ["a"] };
  const checkOnly = { ...message, work: { ...work, operations: [c.check("a", {})] } };
  expect(await send(DELEGATE.request.encode(checkOnly))).toMatchObject({ code: "bad_message" });
});

test("a read whose keys keep changing is run in the arbiter's queue", async () => {
  const { c, sender, both } = await contended();
  const { atomic } = c.node(sender).coordinator;
  const committed = atomic.committed.bind(atomic);
  atomic.committed = async (key, budget) => {
    if (key.text === "a") await c.begin(sender, both);
    return await committed(key, budget);
  };
  expect(await c.settle(c.together(sender, "a", "b"))).toEqual(["4", "4"]);
});
