/** A short form of `npm run campaign -- resize`. */
import { expect, test } from "bun:test";
import { resize } from "../campaigns/resize.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";

test("a cluster grows to six nodes and shrinks to three under load, and loses nothing", async () => {
  const { acknowledged, demands } = await resize({
    runtime: E2E_RUNTIME,
    keys: 3_000,
    perSecond: 40,
    calmMs: 0,
    partitions: 64,
  });
  expect(demands.filter(({ isMet }) => !isMet)).toEqual([]);
  expect(acknowledged).toBeGreaterThan(0);
});
