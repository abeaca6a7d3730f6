import { expect, test } from "bun:test";
import { ask } from "../support/harness/requests.ts";
import { admitNewcomer, idOf, orderRing, untilSettled } from "../support/harness/ring-orders.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

test("a node that has left the cluster exits, and exits again when restarted", async () => {
  const cluster = new ServeCluster({
    nodes: 4,
    founders: 3,
    regions: ["eu"],
    runtime: E2E_RUNTIME,
    flags: ["--partitions", "16"],
  });
  try {
    await cluster.start();
    const { url } = cluster.node(0);
    const put = await ask(`${url}/v1/kv/default/key`, { method: "PUT", body: "value" });
    expect(put.status).toBe(204);
    const late = cluster.add();
    await admitNewcomer(url);
    await late.ready(120_000);
    await untilSettled(url, 4);
    await orderRing(url, { leave: [await idOf(late.url)] });
    expect(await late.ended).toBe(0);
    expect(late.output).toContain("removed-from-cluster");
    const again = await cluster.restartFor(3, 0);
    expect(await again.ended).toBe(0);
    expect(again.output).toContain("removed-from-cluster");
    await untilSettled(url, 3);
    expect((await ask(`${url}/v1/kv/default/key`)).body.toString()).toBe("value");
  } finally {
    await cluster.close();
  }
});
