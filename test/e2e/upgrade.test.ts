/** A short upgrade from each release, under load. `npm run campaign -- upgrade` runs more steps. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { upgrade } from "../campaigns/upgrade/main.ts";
import { takeReleased } from "../harness/released-program.ts";
import { E2E_RUNTIME } from "../harness/serve-cluster.ts";
import { COMMITS } from "../harness/versions.ts";

setDefaultTimeout(600_000);

for (const [version, commit] of Object.entries(COMMITS)) {
  // Only the oldest cluster grows afterwards, to save time. test/released rebalances the data of the newer releases.
  const grows = version === "0.1.0";
  const released = takeReleased(commit);
  afterAll(() => released?.remove());

  test.skipIf(released === null)(
    `a cluster of ${version} is upgraded node by node under load and loses no write`,
    async () => {
      if (released === null) return;
      const { acknowledged, faults } = await upgrade({
        released,
        runtime: E2E_RUNTIME,
        grows,
        steps: [
          { node: 0, by: "SIGTERM" },
          { node: 1, by: "SIGKILL" },
          { node: 2, by: "SIGTERM" },
        ],
      });
      expect(faults).toEqual([]);
      expect(acknowledged).toBeGreaterThan(0);
    },
  );
}
