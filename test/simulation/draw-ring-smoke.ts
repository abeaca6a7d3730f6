/**
 * Small rebalancing worlds, for many seeds in little time. They start with one to three nodes and have at most four
 * nodes. All of them have faults, and one round moves all shards that have to move.
 */
import { drawFaults } from "./draw-options.ts";
import { drawSmoke } from "./draw-smoke.ts";
import type { SimOptions } from "./options.ts";
import { streamOf } from "./seeded-random.ts";

/** By number of founders, the weights of: join, leave, die, replace. A single node can only be joined. */
const FIRST_TARGETS = { 1: [1], 2: [4, 3, 1], 3: [2, 4, 2, 1] };

export function drawRingSmoke(
  seed: number,
  foundersToPick: readonly (1 | 2 | 3)[] = [1, 2, 3],
): SimOptions {
  const small = drawSmoke(seed);
  const random = streamOf(seed, "options of a small ring");
  const founders = random.pick(foundersToPick);
  const safetyMs = random.integer(3_000, 5_000);
  return {
    ...small,
    nodes: founders + (founders === 1 ? random.integer(1, 2) : 1),
    safetyMs,
    gossipIntervalMs: random.integer(1_000, 2_000),
    antiEntropyIntervalMs: random.integer(2_000, 4_000),
    outOfReach: 0.1,
    ring: {
      founders,
      targetMs: safetyMs / random.between(1, 3),
      targets: [6, 4, 2, 2, 1, 1, 1, 1],
      firstTarget: {
        kind: random.weighted(FIRST_TARGETS[founders]),
        afterMs: random.between(100, 600),
      },
      mayShrink: true,
      roundShardsMax: 4_096,
      awayMs: 2_000,
      stepCuts: 0,
    },
    faults: { ...drawFaults(random, 2 * safetyMs), rollBackMs: 0, powerCutMs: 0 },
    workload: {
      ...small.workload,
      operations: random.integer(16, 24),
      races: 0,
      valuesInFiles: 0,
      sessions: random.chance(0.7),
    },
  };
}
