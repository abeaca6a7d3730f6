/** A node on each end of the supported range of Node. The release checks run all end-to-end tests there. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { bundleOf } from "../../scripts/cached-bundle.ts";
import { ask, askWhenReady } from "../harness/requests.ts";
import { ServeCluster } from "../harness/serve-cluster.ts";
import { oldestAndNewestNode } from "../harness/supported-nodes.ts";

setDefaultTimeout(120_000);

test.each(Object.entries(await oldestAndNewestNode()))(
  "on the %s Node, an empty value and a delete survive a restart, and Node prints no warning",
  async (_, node) => {
    const program = () => [node, bundleOf("node")];
    const cluster = new ServeCluster({ nodes: 1, regions: ["eu"], program });
    try {
      await cluster.start();
      const urlOf = (key: string): string => `${cluster.node(0).url}/v1/kv/default/${key}`;
      await askWhenReady(urlOf("empty"), { method: "PUT", body: "" });
      await ask(urlOf("deleted"), { method: "PUT", body: "value" });
      expect((await ask(urlOf("deleted"), { method: "DELETE" })).status).toBe(204);
      expect(await cluster.node(0).stop()).toBe(0);
      await cluster.restart(0);

      const empty = await askWhenReady(urlOf("empty"));
      const deleted = await ask(urlOf("deleted"));
      expect([empty.status, empty.body.length, deleted.status]).toEqual([200, 0, 404]);
      expect(cluster.node(0).output).not.toMatch(/^\(node:\d+\)/m);
    } finally {
      await cluster.close();
    }
  },
);
