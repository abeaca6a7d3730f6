/** The short form of `npm run campaign -- chaos-watch`: the same workloads and checks on three nodes, without root. */
import { afterAll, expect, test } from "bun:test";
import { sleep } from "../campaigns/chaos/atomic/scene.ts";
import { runTrial } from "../campaigns/chaos/watch/trial.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const cluster = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"] });
afterAll(() => cluster.close());

test("watches and mirrors keep their promises under kill -9 and a pause", async () => {
  await cluster.start();
  const { violations } = await runTrial({
    urls: cluster.nodes.map(({ url }) => url),
    random: Math.random,
    torment: async (written) => {
      await until("the first writes", () => written() >= 50 || undefined);
      cluster.node(0).signal("SIGKILL");
      await cluster.restart(0);
      cluster.node(1).signal("SIGSTOP");
      await sleep(1_500);
      cluster.node(1).signal("SIGCONT");
      await cluster.untilAllUp();
    },
  });
  expect(violations).toEqual([]);
});
