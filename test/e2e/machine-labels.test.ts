/** A running cluster gets its machine labels, under load. */
import { expect, test } from "bun:test";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { ask } from "../support/harness/requests.ts";
import { idOf, orderRing, ownersAt, untilSettled } from "../support/harness/ring-orders.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

const MACHINES = ["a", "a", "b", "c"];

const labelled = (index: number) => [
  "env",
  `GYRE_MACHINE=${MACHINES[index]}`,
  ...gyreCommand(E2E_RUNTIME),
];

/** Puts new keys one after another, until `stop` is called. */
function startWriting(url: string) {
  const statuses: number[] = [];
  let isStopped = false;
  const writing = (async () => {
    while (!isStopped) {
      const path = `${url}/v1/kv/default/k${statuses.length}`;
      statuses.push((await ask(path, { method: "PUT", body: "v" })).status);
    }
  })();
  return async (): Promise<readonly number[]> => {
    isStopped = true;
    await writing;
    return statuses;
  };
}

test("machine labels separate the copies under load, so that a machine may fail", async () => {
  let hasLabels = false;
  const cluster = new ServeCluster({
    nodes: MACHINES.length,
    regions: ["eu"],
    zone: "a",
    flags: ["--partitions", "16"],
    program: (index) => (hasLabels ? labelled(index) : gyreCommand(E2E_RUNTIME)),
  });
  try {
    await cluster.start();
    const { url } = cluster.node(1);
    expect(
      (await ask(`${url}/v1/kv/default/first`, { method: "PUT", body: "v" })).status,
    ).toBeLessThan(300);
    hasLabels = true;
    await Promise.all(cluster.nodes.map((node) => node.stop()));
    await Promise.all(MACHINES.map((_, index) => cluster.restart(index)));
    await cluster.untilAllUp();
    const stop = startWriting(url);
    await orderRing(url, { join: true });
    await untilSettled(url, MACHINES.length);
    const statuses = await stop();
    expect(statuses.filter((status) => status >= 300)).toEqual([]);

    const ids = await Promise.all(cluster.nodes.map((node) => idOf(node.url)));
    for (const owners of (await ownersAt(url, ids)).owners) {
      expect(owners.map((index) => MACHINES[index]).sort()).toEqual(["a", "b", "c"]);
    }
    for (const index of [0, 1]) cluster.node(index).signal("SIGKILL");
    for (const key of ["first", ...statuses.map((_, at) => `k${at}`)]) {
      const { body } = await ask(`${cluster.node(2).url}/v1/kv/default/${key}`);
      expect(new TextDecoder().decode(body)).toBe("v");
    }
  } finally {
    await cluster.close();
  }
});
