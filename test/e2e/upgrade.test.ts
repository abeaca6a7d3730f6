/** A short upgrade under load; `npm run e2e:upgrade` is the whole one. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { takeReleased } from "./released-program.ts";
import { E2E_RUNTIME } from "./serve-cluster.ts";
import { upgrade } from "./upgrade.ts";

setDefaultTimeout(600_000);

const released = takeReleased();
afterAll(() => released?.remove());

test.skipIf(released === null)(
  "nodes of the released program and of today's are one cluster, which then grows, and lose no write",
  async () => {
    if (released === null) return;
    const { acknowledged, faults } = await upgrade({
      ...{ released, runtime: E2E_RUNTIME, grows: true },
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
