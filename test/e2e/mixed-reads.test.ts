/** Lists at every level and cached gets, at a node of today whose peers run a release. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { RELEASE_0_1, RELEASE_0_2, takeReleased } from "../support/harness/released-program.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

setDefaultTimeout(300_000);

const LEVELS = ["one", "local-quorum", "quorum", "each-quorum", "all"];
const NAMES = Array.from({ length: 20 }, (_, index) => `k${String(index).padStart(2, "0")}`);

async function check(today: string, released: string): Promise<void> {
  const put = async (name: string, body: string) => {
    const url = `${released}/v1/kv/default/${name}?consistency=all`;
    expect((await fetch(url, { method: "PUT", body })).status).toBe(204);
  };
  for (const name of NAMES) await put(name, "old");
  for (const level of LEVELS) {
    const response = await fetch(`${today}/v1/keys/default?consistency=${level}`);
    expect(await response.json()).toMatchObject({ keys: NAMES.map((name) => ({ name })) });
  }
  const get = async (stale: number) =>
    (await fetch(`${today}/v1/kv/default/k00?stale=${stale}`)).text();
  expect(await get(600)).toBe("old");
  await put("k00", "new");
  expect([await get(600), await get(0), await get(600)]).toEqual(["old", "new", "new"]);
}

for (const commit of [RELEASE_0_1, RELEASE_0_2]) {
  const released = takeReleased(commit);
  afterAll(() => released?.remove());

  // A checkout without the git history does not have the released commit.
  test.skipIf(released === null)(`nodes of ${commit} serve as replicas for them`, async () => {
    if (released === null) return;
    // Node 3 shares its region with node 0, so that even a list at `one` needs a released node.
    const cluster = new ServeCluster({
      nodes: 4,
      regions: ["eu", "us", "ap"],
      program: (index) => (index === 3 ? gyreCommand(E2E_RUNTIME) : released.command(E2E_RUNTIME)),
      flags: ["--request-timeout-ms", "30000"],
    });
    try {
      await cluster.start();
      await check(cluster.node(3).url, cluster.node(0).url);
    } finally {
      await cluster.close();
    }
  });
}
