import { expect, test } from "bun:test";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";

/** While the node scans, its shards go to others, and its rows with them. */
function losesRowsWhileScanning(
  c: ReplicationCluster,
  ring: RebalancingRing,
  node: FakeNode,
  next: readonly number[],
): void {
  const { store } = node;
  const { scan } = store;
  store.scan = (request) => {
    store.scan = scan;
    ring.begin(next);
    ring.switch();
    ring.end();
    ring.adopt();
    const row = store.read(c.key("k"));
    if (row.state === "record") c.node(3).replication.replica.merge(c.key("k"), row.record);
    store.rows.clear();
    return store.scan(request);
  };
}

/** The write of the only key has reached all its owners but 1. Node 0 loses them while it is scanned. */
async function listAt(
  at: number,
  present: readonly number[],
  next: readonly number[],
): Promise<readonly string[]> {
  const c = new ReplicationCluster(["eu", "eu", "eu", "eu"]);
  const ring = new RebalancingRing(c);
  ring.give(present);
  const missed = c.node(1).id;
  c.drop = (_, to, kind) => (kind === "write" && to === missed ? "refuse" : "deliver");
  await c.put(0, "k", "v", { sloppy: false });
  c.drop = () => "deliver";
  losesRowsWhileScanning(c, ring, c.node(0), next);
  const outcome = await c.settle(
    c.node(at).coordinator.list({
      namespace: c.namespace,
      start: new Uint8Array(0),
      end: null,
      reverse: false,
      limit: 10,
      timeoutMs: 5_000,
      conflict: "majority",
      session: null,
    }),
  );
  if (outcome.status !== "ok") throw new Error(outcome.status);
  return outcome.keys.map(({ name }) => name);
}

test("a list does not trust its own rows when shards have gone while they were read", async () => {
  expect(await listAt(0, [0], [3])).toEqual(["k"]);
});

test("nor those of another node", async () => {
  expect(await listAt(1, [0, 1, 2], [1, 2, 3])).toEqual(["k"]);
});
