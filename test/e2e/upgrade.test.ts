/** A short upgrade from each release, under load. `npm run e2e:upgrade` runs more steps. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { upgrade } from "../campaigns/upgrade/main.ts";
import {
  RELEASE_0_1,
  RELEASE_0_2,
  RELEASE_0_3,
  RELEASE_KINDS,
  takeReleased,
} from "../harness/released-program.ts";
import { E2E_RUNTIME } from "../harness/serve-cluster.ts";

setDefaultTimeout(600_000);

// Only the oldest cluster grows afterwards, to save time. test/released rebalances the data of the newer releases.
for (const { commit, grows } of [
  { commit: RELEASE_0_1, grows: true },
  { commit: RELEASE_0_2, grows: false },
  { commit: RELEASE_KINDS, grows: false },
  { commit: RELEASE_0_3, grows: false },
]) {
  const released = takeReleased(commit);
  afterAll(() => released?.remove());

  test.skipIf(released === null)(
    `a cluster of ${commit} is upgraded node by node under load and loses no write`,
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
