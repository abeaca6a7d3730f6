/** A short upgrade from the previous release, under load. `npm run campaign -- upgrade` runs more steps. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { type Size, type Step, upgrade } from "../campaigns/upgrade/main.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { PREVIOUS_RELEASE } from "../support/harness/versions.ts";

setDefaultTimeout(600_000);

/** After the fourth, each node has run today's program, but one has gone back. */
const STEPS: readonly Step[] = [
  { node: 0, by: "SIGTERM" },
  { node: 1, by: "SIGKILL" },
  { node: 0, by: "SIGTERM", goesBack: true },
  { node: 2, by: "SIGTERM" },
  { node: 0, by: "SIGTERM" },
];
/** The campaign's load saturates two cores, and so slows each restart. */
const SIZE: Size = { clients: 3, pauseMs: 150, responsesBetween: 50, partitions: 16, slowdown: 10 };

const released = takeReleased();
afterAll(() => released?.remove());

test.skipIf(released === null).each([
  ["a cluster", { grows: true }],
  ["a cluster of machines with two cores", { cores: 2 }],
])(
  `%s of ${PREVIOUS_RELEASE} is upgraded node by node under load and loses no write`,
  async (_, options) => {
    if (released === null) return;
    const figures = await upgrade({
      released,
      runtime: E2E_RUNTIME,
      steps: STEPS,
      size: SIZE,
      ...options,
    });
    expect(figures.faults).toEqual([]);
    expect(figures.acknowledged).toBeGreaterThan(0);
    expect(figures.transfers).toBeGreaterThan(0);
  },
);
