/** The clients of earlier releases know no atomic keys, and must not lose an update on one. */
import { expect, test } from "bun:test";
import { createRequire } from "node:module";
import type { createClient } from "../../src/client/client.ts";
import { RELEASE_0_1, RELEASE_0_2, takeReleased } from "../harness/released-program.ts";
import { ServeCluster } from "../harness/serve-cluster.ts";

for (const commit of [RELEASE_0_1, RELEASE_0_2]) {
  const released = takeReleased(commit);
  test.skipIf(released === null)(`an update of ${commit} that was overtaken gets 412`, async () => {
    const cluster = new ServeCluster({
      nodes: 1,
      regions: ["eu"],
      flags: ["--durability", "process"],
    });
    try {
      await cluster.start();
      const { url } = cluster.node(0);
      await fetch(`${url}/v1/namespaces/exact`, { method: "PUT", body: '{"kind":"atomic"}' });
      // Not import(), which the test runner would transform.
      const old: { createClient: typeof createClient } = createRequire(import.meta.url)(
        `${released?.root}src/client/client.ts`,
      );
      const client = old.createClient({ endpoints: url, namespace: "exact" });
      const increment = (): Promise<unknown> =>
        client
          .update("n", ([value]) => String(Number(new TextDecoder().decode(value?.bytes)) + 1))
          .then(
            () => "stored",
            (error: { code?: string }) => error.code ?? error,
          );
      let stored = 0;
      // The first round races to create the key, and the second to change it.
      for (let round = 0; round < 2; round++) {
        const outcomes = await Promise.all(Array.from({ length: 20 }, increment));
        expect(outcomes.filter((one) => one !== "stored" && one !== "precondition_failed")).toEqual(
          [],
        );
        expect(outcomes).toContain("stored");
        stored += outcomes.filter((one) => one === "stored").length;
        expect(await (await fetch(`${url}/v1/kv/exact/n`)).text()).toBe(String(stored));
      }
    } finally {
      await cluster.close();
      released?.remove();
    }
  });
}
