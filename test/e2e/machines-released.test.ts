/** A cluster with a member of 0.5.0 gets its machine labels, under load. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { RELEASE_0_5, takeReleased } from "../support/harness/released-program.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { idOf, orderRing, ownersAt, untilSettled } from "../support/harness/ring-orders.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { runGyre } from "../support/released/operator.ts";

setDefaultTimeout(240_000);

const MACHINES = ["a", "a", "b", "c"];
const released = takeReleased(RELEASE_0_5);
afterAll(() => released?.remove());
const OLD = released?.command(E2E_RUNTIME) ?? [];

const labelled = (index: number) => [
  "env",
  `GYRE_MACHINE=${MACHINES[index]}`,
  ...gyreCommand(E2E_RUNTIME),
];

const plan = (url: string) =>
  ask(`${url}/v1/cluster/plan`, { method: "POST", body: '{"join":true}' });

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

test.skipIf(released === null)(
  "machine labels wait for a member of 0.5.0, and then separate the copies under load",
  async () => {
    const old = new Set([0, 4]);
    const cluster = new ServeCluster({
      nodes: 5,
      founders: 4,
      regions: ["eu"],
      zone: "a",
      flags: ["--partitions", "16"],
      program: (index) => (old.has(index) ? OLD : labelled(index)),
    });
    try {
      await cluster.start();
      const { url } = cluster.node(1);
      expect(
        (await ask(`${url}/v1/kv/default/first`, { method: "PUT", body: "v" })).status,
      ).toBeLessThan(300);
      expect(jsonOf(await plan(url))).toMatchObject({
        detail: expect.stringContaining("All nodes must support machine labels"),
      });
      expect(jsonOf(await plan(cluster.node(0).url))).toMatchObject({ code: "ring_unchanged" });

      old.delete(0);
      await cluster.node(0).stop();
      await cluster.restart(0);
      await cluster.untilAllUp();
      expect(await runGyre(OLD, "cluster", "plan", "--url", url)).toContain("downgraded");
      const stop = startWriting(url);
      await orderRing(url, { join: true });
      await untilSettled(url, MACHINES.length);
      const statuses = await stop();
      expect(statuses.filter((status) => status >= 300)).toEqual([]);

      const ids = await Promise.all(cluster.nodes.map((node) => idOf(node.url)));
      for (const owners of (await ownersAt(url, ids)).owners) {
        expect(owners.map((index) => MACHINES[index]).sort()).toEqual(["a", "b", "c"]);
      }
      const late = cluster.add();
      await until(
        "a refused join",
        async () => /join-refused.*machine labels/.exec(late.output) ?? undefined,
      );
      for (const index of [0, 1]) cluster.node(index).signal("SIGKILL");
      for (const key of ["first", ...statuses.map((_, at) => `k${at}`)]) {
        const { body } = await ask(`${cluster.node(2).url}/v1/kv/default/${key}`);
        expect(new TextDecoder().decode(body)).toBe("v");
      }
    } finally {
      await cluster.close();
    }
  },
);
