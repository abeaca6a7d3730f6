import { expect, test } from "bun:test";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const KEYS = Array.from({ length: 12 }, (_, i) => i);
const CREATE = { method: "PUT", body: "v", headers: { "if-none-match": "*" } };

test("races that begin soon after their judge has hung have one winner at the next owner", async () => {
  const cluster = await DistantCluster.start(["a", "b", "c"], 60);
  const create = async (key: string, at: number): Promise<number> =>
    (await cluster.live.fetch(`/v1/kv/default/${key}`, CREATE, at)).status;
  const races = (prefix: string): Promise<number[][]> =>
    Promise.all(KEYS.map((i) => Promise.all([create(prefix + i, 0), create(prefix + i, 1)])));
  cluster.silent.add(2);
  const unaware = races("early");
  await cluster.pass(500);
  const statuses = await cluster.settle(races("late"));
  expect(statuses.map((race) => race.sort())).toEqual(KEYS.map(() => [204, 412]));
  // The hung node does judge some keys.
  expect((await cluster.settle(unaware)).flat()).toContain(503);
  await cluster.settle(cluster.live.stop());
});
