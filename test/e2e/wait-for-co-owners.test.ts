/** A cluster whose nodes all run with `--wait-for-co-owners`. The tests follow each other. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { ask, askWhenReady, jsonOf, type Problem, until } from "../support/harness/requests.ts";
import { idOf, orderRing } from "../support/harness/ring-orders.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

// Of five voters, three are a majority without a dead and a waiting one.
const flags = ["--wait-for-co-owners", "--partitions", "64"];
const cluster = new ServeCluster({ nodes: 5, regions: ["eu"], flags });
beforeAll(() => cluster.start());
afterAll(() => cluster.close());

const keyAt = (index: number): string => `${cluster.node(index).url}/v1/kv/default/key`;

/** Restarts the node, and returns the reason that `/readyz` gives once the default wait is over. */
async function restartIntoWait(index: number): Promise<string> {
  const node = await cluster.restartFor(index, 0);
  await until("the wait", () => (node.output.includes("waiting-for-co-owners") ? true : undefined));
  const response = await ask(`${node.url}/readyz`);
  expect(response.status).toBe(503);
  return jsonOf<Problem>(response).detail;
}

test("a whole cluster that restarts comes up when its last node does", async () => {
  expect((await askWhenReady(keyAt(0), { method: "PUT", body: "kept" })).status).toBe(204);
  const last = await idOf(cluster.node(4).url);
  await Promise.all(cluster.nodes.map((node) => node.stop()));
  for (const reason of await Promise.all([0, 1, 2, 3].map(restartIntoWait))) {
    expect(reason).toContain(`${last} (${cluster.peerUrlOf(4)})`);
  }
  expect((await ask(keyAt(0), { method: "PUT", body: "refused" })).status).toBe(503);
  await cluster.restart(4);
  await Promise.all(cluster.nodes.map((node) => node.ready(60_000)));
  await cluster.untilAllUp();
  expect((await ask(`${keyAt(0)}?consistency=all`)).body.toString()).toBe("kept");
});

test("removing a dead co-owner ends the wait", async () => {
  const { url } = cluster.node(2);
  const dead = await idOf(cluster.node(1).url);
  cluster.node(1).signal("SIGKILL");
  await cluster.node(0).stop();
  expect(await restartIntoWait(0)).toContain(dead);
  await until("the node to be seen as down", async () => {
    const view = jsonOf<{ nodes: { id: string; state: string }[] }>(await ask(`${url}/v1/cluster`));
    return view.nodes.some(({ id, state }) => id === dead && state === "down") || undefined;
  });
  await orderRing(url, { remove: [dead] });
  await cluster.node(0).ready(60_000);
  expect((await ask(keyAt(0))).body.toString()).toBe("kept");
});
