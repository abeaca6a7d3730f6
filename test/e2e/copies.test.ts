/** Changes the replication factor from 2 to 3, then to 2 within one region, under load. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { checkRows } from "../campaigns/chaos/checkers/convergence.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { ResizeLoad } from "../support/harness/resize-load.ts";
import { idOf, orderRing, ownersAt, untilSettled } from "../support/harness/ring-orders.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

const NODES = 4;
const KEYS = 500;
const PER_SECOND = 60;
/** Nodes are assigned to regions round robin. */
const IN_EU = [0, 2];

interface KeysView {
  readonly nodes: readonly { readonly id: string; readonly keys: number }[];
}

const cluster = new ServeCluster({
  nodes: NODES,
  regions: ["eu", "us"],
  runtime: E2E_RUNTIME,
  flags: ["--copies", "2", "--partitions", "64"],
});
beforeAll(() => cluster.start());
afterAll(() => cluster.close());

test("the replication factor changes without lost writes or stale reads", async () => {
  const urls = cluster.nodes.map(({ url }) => url);
  const [url = ""] = urls;
  const ids = await Promise.all(urls.map(idOf));
  const load = new ResizeLoad(urls, KEYS);
  await load.fill();
  load.start(PER_SECOND);
  load.begin("copies");
  const change = async (placement: object): Promise<readonly (readonly number[])[]> => {
    await orderRing(url, { policies: { default: placement } });
    await untilSettled(url, NODES);
    return (await ownersAt(url, ids)).owners;
  };
  expect([...new Set((await change({ n: 3 })).map(({ length }) => length))]).toEqual([3]);
  for (const owners of await change({ regions: { eu: 2 } })) {
    expect(owners.toSorted()).toEqual(IN_EU);
  }
  await load.stop();
  await load.verify();
  load.close();
  expect([load.lost, load.stale]).toEqual([[], []]);
  expect(load.acknowledged).toBeGreaterThan(0);
  for (const index of [1, 3]) {
    await until(`node ${index} of us to hand over all that it has`, async () => {
      const { nodes } = jsonOf<KeysView>(await ask(`${urls[index]}/v1/cluster`));
      return nodes.find(({ id }) => id === ids[index])?.keys === 0 ? true : undefined;
    });
  }
  const ring = await ownersAt(url, ids);
  for (const node of cluster.nodes) expect(await node.stop()).toBe(0);
  // Check the files: every row is stored at exactly its owners.
  expect(
    checkRows(
      ring,
      [0, 1, 2, 3].map((index) => cluster.dataOf(index)),
    ),
  ).toEqual([]);
});
