/** Short runs of the storage campaigns; `npm run campaign -- power` and `npm run campaign -- corrupt` are the long ones. */
import { describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { corruptions } from "../campaigns/corruptions.ts";
import { powerCuts } from "../campaigns/power-cuts.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";

const HAS_COMPILER = spawnSync("cc", ["--version"]).status === 0;

describe("power cuts in the middle of 64 writers", () => {
  // The shim that drops unsynced writes needs a C compiler. These tests choose their runtimes themselves.
  test.skipIf(!HAS_COMPILER || E2E_RUNTIME !== "node")(
    "lose nothing that was acknowledged with durability=power",
    async () => {
      const figures = await powerCuts({ cuts: 3, nodes: 1, durability: "power", seed: 5 });
      expect(figures.missing).toEqual([]);
      // The test proves nothing unless the cuts dropped some writes.
      expect(figures.lostWrites).toBeGreaterThan(0);
      expect(figures.acknowledged).toBeGreaterThan(3);
    },
  );

  test.skipIf(!HAS_COMPILER || E2E_RUNTIME !== "node")(
    "lose no large value, and tear none",
    async () => {
      const figures = await powerCuts({
        cuts: 3,
        nodes: 1,
        durability: "power",
        seed: 2,
        large: true,
      });
      expect(figures.missing).toEqual([]);
      expect(figures.lostWrites).toBeGreaterThan(0);
    },
  );

  for (const runtime of ["node", "bun"] as const) {
    test.skipIf(!HAS_COMPILER || E2E_RUNTIME !== "node")(
      `lose nothing on ${runtime} after an fsync that hung and failed, nor after a restart on its page cache`,
      async () => {
        const options = {
          cuts: 2,
          nodes: 1,
          durability: "power",
          seed: 4,
          failures: true,
        } as const;
        const figures = await powerCuts({ ...options, runtime });
        expect(figures.missing).toEqual([]);
        expect(figures.lostWrites).toBeGreaterThan(0);
      },
    );
  }

  test.skipIf(!HAS_COMPILER || E2E_RUNTIME !== "node")(
    "lose acknowledged writes with durability=process, as documented",
    async () => {
      // About one cut in six comes right after a checkpoint and has nothing to lose, so cut until one does.
      const figures = await powerCuts({
        cuts: 30,
        untilLoss: true,
        nodes: 1,
        durability: "process",
        seed: 3,
      });
      expect(figures.missing.length).toBeGreaterThan(0);
    },
  );
});

describe("damage to the files of one of three replicas", () => {
  test("is never served, and repaired from the others", async () => {
    const figures = await corruptions({ trials: 3, flips: 0, seed: 3, runtime: E2E_RUNTIME });
    expect(figures.faults).toEqual([]);
    expect(figures.noticed).toBeGreaterThan(0);
  });

  test("is repaired within three starts after many flipped bits", async () => {
    const figures = await corruptions({ trials: 2, flips: 40, seed: 3, runtime: E2E_RUNTIME });
    expect(figures.faults).toEqual([]);
    expect(figures.noticed).toBeGreaterThan(0);
  });
});
