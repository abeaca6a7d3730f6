/** A short run of kill-loop.ts; `npm run campaign -- kill` is the long one. */
import { describe, expect, test } from "bun:test";
import { killLoop } from "../campaigns/kill-loop.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";

const ROUNDS = 3;

describe("kill -9 in the middle of 64 writers", () => {
  for (const nodes of [1, 3] as const) {
    test(`loses no acknowledged write of ${nodes === 1 ? "a single node" : "three nodes"}`, async () => {
      const figures = await killLoop({ rounds: ROUNDS, nodes, runtime: E2E_RUNTIME, seed: 7 });
      expect(figures.missing).toEqual([]);
      // The last round has kills during the start as well.
      expect(figures.kills).toBeGreaterThan(ROUNDS);
      // The test proves nothing unless a kill interrupted a put.
      expect(figures.indeterminate).toBeGreaterThan(0);
      expect(figures.acknowledged).toBeGreaterThan(ROUNDS);
    });
  }
});
