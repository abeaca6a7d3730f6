/** The lookup of a transaction's receipt, for a retry that has become invalid. */
import { expect, test } from "bun:test";
import { laneOf, NEVER, TransactionCluster } from "../../../support/transaction-cluster.ts";

test("a lookup finishes the keys of a commit before it reports success, and leaves no receipt", async () => {
  const c = new TransactionCluster();
  const writes = (text: string) => [c.set("p", text), c.set("k", text)];
  const lookUp = (lane: string) =>
    c.transact(1, writes(lane), { retry: laneOf(lane), isLookup: true });
  let isDead = true;
  c.intercept(0, (step, _key, run) => (isDead && step === "finish" ? NEVER : run()));
  void c.begin(0, writes("first"), { retry: laneOf("first") });
  await c.pass(2_000);
  isDead = false;
  expect((await c.pending(1, "k"))?.holder ?? null).not.toBeNull();
  expect(await lookUp("first")).toMatchObject({ status: "committed" });
  expect((await c.pending(1, "k"))?.holder ?? null).toBeNull();

  expect(await lookUp("second")).toMatchObject({ status: "receipt-dropped" });
  expect(await c.settle(c.together(0, "p", "k"))).toEqual(["first", "first"]);
  const second = await c.transact(1, writes("second"), { retry: laneOf("second") });
  expect(second).toMatchObject({ status: "committed" });
});
