/** The short form of `npm run campaign -- chaos-atomic`: the same workloads and checks on three nodes, without root. */
import { afterAll, expect, test } from "bun:test";
import { sleep } from "../campaigns/chaos/atomic/scene.ts";
import { runTrial } from "../campaigns/chaos/atomic/trial.ts";
import { Health } from "../campaigns/chaos/health.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const ADDS = 1_500;
const cluster = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"] });
afterAll(() => cluster.close());

test("atomic keys, locks, limits and counters keep their promises under kill -9 and a pause", async () => {
  await cluster.start();
  const health = new Health();
  const { violations } = await runTrial({
    urls: cluster.nodes.map(({ url }) => url),
    random: Math.random,
    health,
    adds: ADDS,
    torment: async (drawn) => {
      await health.declare([1, 2]);
      await until("the first numbers", () => (drawn() >= ADDS / 5 ? true : undefined), 120_000);
      cluster.node(0).signal("SIGKILL");
      await cluster.restart(0);
      await cluster.untilAllUp();
      await health.declare([0, 2]);
      cluster.node(1).signal("SIGSTOP");
      await sleep(1_500);
      cluster.node(1).signal("SIGCONT");
      await cluster.untilAllUp();
      await until("all numbers", () => drawn() >= ADDS || undefined, 120_000);
    },
  });
  expect(violations).toEqual([]);
});
