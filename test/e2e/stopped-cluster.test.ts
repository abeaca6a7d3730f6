/** A cluster of any release can be stopped, and started with today's program. test/unit/released opens more kinds of directories. */
import { afterAll, expect, onTestFinished, test } from "bun:test";
import { untilRisen } from "../campaigns/upgrade/cluster-version.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { askWhenReady } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { COMMITS, STORAGE_FORMATS } from "../support/harness/versions.ts";
import { createAdminToken } from "../support/released/operator.ts";
import { Writer } from "../support/released/sample-data.ts";
import { kill, read, writeSamples } from "../support/released/scenarios.ts";

const FLAGS = ["--partitions", "16", "--request-timeout-ms", "30000"];
/** The harness sends no token. Nodes with this flag still check every token that is sent. */
const ALLOW_ANONYMOUS = "--insecure-allow-anonymous";
/** Written while one node is down. It has a namespace of its own, so that it changes no list. */
const LATE = "/v1/kv/two-of-three/late";

for (const [version, commit] of Object.entries(COMMITS)) {
  const released = takeReleased(commit);
  afterAll(() => released?.remove());
  const format = STORAGE_FORMATS[commit];
  const hasTokens = format >= 4;

  test.skipIf(released === null)(
    `a killed cluster of ${version} starts with all its data`,
    async () => {
      let command = released?.command(E2E_RUNTIME) ?? [];
      const cluster = new ServeCluster({
        nodes: 3,
        regions: ["eu", "us"],
        flags: hasTokens ? [...FLAGS, ALLOW_ANONYMOUS] : FLAGS,
        program: () => command,
      });
      onTestFinished(() => cluster.close());
      await cluster.start();
      const writer = new Writer(cluster.node(0).url);
      await writer.send("/v1/namespaces/two-of-three", 201, { method: "PUT", body: "{}" });
      const paths = await writeSamples(format, writer);
      if (hasTokens) {
        writer.token = await createAdminToken(command, cluster);
        paths.push("/v1/tokens");
      }
      paths.push(...[...writer.keys].map((key) => `/v1/kv/${key}&conflict=siblings`));
      const responses = await read(cluster.node(0), paths, writer.token);
      await kill([cluster.node(2)]);
      await writer.send(LATE, 204, { method: "PUT", body: "missed by one" });
      await kill([cluster.node(0), cluster.node(1)]);

      // The two remember the third as a node of the release, which must not hold them up.
      command = gyreCommand(E2E_RUNTIME);
      await Promise.all([cluster.restart(0), cluster.restart(1)]);
      expect(await textAt(cluster.node(1).url + LATE)).toBe("missed by one");

      await cluster.restart(2);
      await cluster.untilAllUp();
      for (const node of cluster.nodes) {
        expect(await textAt(`${node.url}${LATE}?consistency=all`)).toBe("missed by one");
        const found = await read(node, paths, writer.token);
        for (const path of paths) expect(found[path], path).toMatchObject(responses[path] ?? {});
      }
      await untilRisen(cluster);
      await new Writer(cluster.node(2).url).put("new", "taken by all");
    },
  );
}

async function textAt(url: string): Promise<string> {
  return String((await askWhenReady(url)).body);
}
