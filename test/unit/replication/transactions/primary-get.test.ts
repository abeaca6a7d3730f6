/** When a get of the primary precedes the commit (rule 3 of docs/internals/transactions.md). */
import { expect, test } from "bun:test";
import { routeOf } from "../../../../src/replication/routing/route.ts";
import { NEVER, TransactionCluster } from "../../../support/transaction-cluster.ts";

const WITHOUT_GET = ["lock b", "commit a", "finish b"];
const WITH_GET = ["get a", ...WITHOUT_GET];

/** Its disks have room, which a folded write needs. */
function cluster(nodes?: number): TransactionCluster {
  const c = new TransactionCluster(nodes);
  for (const { store } of c.nodes) store.isTight = false;
  return c;
}

/** The steps of a transfer from a to b, without the forgets. */
async function stepsAt(c: TransactionCluster, at: number, timeoutMs = 5_000): Promise<string[]> {
  const steps: string[] = [];
  c.intercept(at, (step, key, run) => {
    if (step !== "forget") steps.push(`${step} ${key}`);
    return run();
  });
  await c.transact(at, [c.add("a", -1), c.add("b", 1)], { timeoutMs });
  return [...steps];
}

test("an owner needs no get of a new primary, nor of one whose term it holds", async () => {
  const c = cluster();
  expect(await stepsAt(c, 0)).toEqual(WITHOUT_GET);
  await c.pass(100);
  expect(await c.put(0, "a", "5")).toMatchObject({ status: "ok" });
  expect(await stepsAt(c, 0)).toEqual(WITHOUT_GET);
  expect(await c.settle(c.together(1, "a", "b"))).toEqual(["4", "2"]);
});

test("a get shares the round of a forget that is due", async () => {
  const c = cluster();
  await stepsAt(c, 0);
  expect(await stepsAt(c, 0)).toEqual(WITH_GET);
});

test("a get takes the term of a primary that another owner has just written", async () => {
  const c = cluster();
  await c.put(1, "a", "5");
  expect(await stepsAt(c, 0)).toEqual(WITH_GET);
});

test("a get takes the term while an owner is down, since no write is folded then", async () => {
  const c = cluster();
  c.down.add(c.node(2).id);
  expect(await stepsAt(c, 0)).toEqual(WITH_GET);
});

test("a node that does not own the primary gets it", async () => {
  const c = cluster(5);
  const layout = c.node(0).replication.membership.layout();
  const owners = (layout && routeOf(layout, c.key("a"))?.owners.all) ?? [];
  const stranger = c.nodes.findIndex(({ id }) => !owners.includes(id));
  expect(await stepsAt(c, stranger)).toEqual(WITH_GET);
});

test("no commit is sent to a primary whose row shows an intent", async () => {
  const c = cluster();
  c.intercept(1, (step, _key, run) => (step === "commit" ? NEVER : run()));
  void c.begin(1, [c.add("c", 1), c.add("a", 1)]);
  await c.pass(1_500);
  const steps = await stepsAt(c, 0, 300);
  expect(steps).toContain("get a");
  expect(steps).not.toContain("commit a");
});

test("a request that has waited for its turn gets the primary", async () => {
  const c = cluster();
  const first = c.begin(0, [c.add("c", 1), c.add("b", 1)]);
  expect(await stepsAt(c, 0)).toContain("get a");
  expect(await first).toMatchObject({ status: "committed" });
});
