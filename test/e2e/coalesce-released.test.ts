/** Today's client coalesces against the servers of earlier releases. */
import { expect, test } from "bun:test";
import { createClient } from "../../src/client/client.ts";
import { coalesce } from "../../src/client/coalesce/coalesce.ts";
import { WrittenNumber } from "../../src/core/encoding/json-numbers.ts";
import { firstDifference } from "../support/client-calls.ts";
import { RELEASE_0_1, RELEASE_0_2, takeReleased } from "../support/harness/released-program.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

for (const commit of [RELEASE_0_1, RELEASE_0_2]) {
  const released = takeReleased(commit);
  // A checkout without the git history does not have the released commit.
  test.skipIf(released === null)(`coalescing changes no result of ${commit}`, async () => {
    const cluster = new ServeCluster({
      nodes: 1,
      regions: ["eu"],
      program: () => released?.command("node") ?? [],
      flags: ["--durability", "process"],
    });
    try {
      await cluster.start();
      const endpoints = cluster.node(0).url;
      const clients = {
        plain: createClient({ endpoints }),
        coalescing: createClient({ endpoints, coalesce }),
      };
      // The titles of problem documents are those of today's server.
      // Version 0.1.0 rounds the numbers of metadata in a batch, which the client notices only for integers.
      const masked = commit === RELEASE_0_1 ? ["title", "metadata"] : ["title"];
      for (const seed of [1, 2, 3])
        expect(await firstDifference(clients, `${seed}/`, seed, masked)).toBeNull();
      const metadata = new WrittenNumber("106242075399214372653");
      const { coalescing } = clients;
      await Promise.all(["a", "b"].map((key) => coalescing.put(key, "", { metadata })));
      const [got] = await Promise.all(["a", "b"].map((key) => coalescing.get(key)));
      expect(got?.status === "found" && String(got.value.metadata)).toBe(String(metadata));
    } finally {
      await cluster.close();
      released?.remove();
    }
  });
}
