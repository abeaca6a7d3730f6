/** A short upgrade from each release, under load. `npm run campaign -- upgrade` runs more steps. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { upgrade } from "../campaigns/upgrade/main.ts";
import { RELEASE_0_6, RELEASES, takeReleased } from "../support/harness/released-program.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { COMMITS } from "../support/harness/versions.ts";

setDefaultTimeout(600_000);

const WITH_TRANSACTIONS_AND_CORES = RELEASES.slice(RELEASES.indexOf(RELEASE_0_6));
const STEPS = [
  { node: 0, by: "SIGTERM" },
  { node: 1, by: "SIGKILL" },
  { node: 2, by: "SIGTERM" },
] as const;
/** A quarter of the campaign's rate of atomic calls, which saturates two cores and so slows each restart. */
const SLOWDOWN = 32;

for (const [version, commit] of Object.entries(COMMITS)) {
  const released = takeReleased(commit);
  const withHistory = test.skipIf(released === null);
  const isRecent = WITH_TRANSACTIONS_AND_CORES.includes(commit);
  afterAll(() => released?.remove());

  const expectUpgrade = async (options: { grows?: boolean; cores?: number }): Promise<void> => {
    if (released === null) return;
    const figures = await upgrade({
      released,
      runtime: E2E_RUNTIME,
      steps: STEPS,
      slowdown: SLOWDOWN,
      ...options,
    });
    expect(figures.faults).toEqual([]);
    expect(figures.acknowledged).toBeGreaterThan(0);
    expect(figures.transfers > 0).toBe(isRecent);
  };

  // Only the oldest cluster grows afterwards, to save time. test/fixtures/released rebalances the data of the newer releases.
  withHistory(
    `a cluster of ${version} is upgraded node by node under load and loses no write`,
    () => expectUpgrade({ grows: version === "0.1.0" }),
  );

  if (isRecent)
    withHistory(
      `machines of ${version} with two cores are upgraded under load and lose no write`,
      () => expectUpgrade({ cores: 2 }),
    );
}
