/** Worlds in which many values expire, and are freed a moment later. They are those of the other profiles. */
import { drawKinds } from "./draw-kinds.ts";
import { drawOptions } from "./draw-options.ts";
import { drawRingSmoke } from "./draw-ring-smoke.ts";
import { drawSmoke } from "./draw-smoke.ts";
import { drawWatch } from "./draw-watch.ts";
import type { SimOptions } from "./options.ts";
import { streamOf } from "./seeded-random.ts";

const withChain = (seed: number): SimOptions => ({ ...drawSmoke(seed), hasChain: true });

export function drawExpiry(seed: number): SimOptions {
  const random = streamOf(seed, "options of expiry");
  const small = [drawSmoke, drawSmoke, withChain, drawRingSmoke, drawWatch, drawWatch, drawKinds];
  const drawn = (random.chance(0.03) ? drawOptions : random.pick(small))(seed);
  const { kinds, workload } = drawn;
  // A key must rest for a while, so that its last value expires before the next write.
  const keys = kinds === undefined ? random.integer(3, 5) : 0;
  return {
    ...drawn,
    freeing: { keptMs: random.pick([100, 300, 800]), ttlMaxMs: random.pick([50, 300, 1_000]) },
    workload: { ...workload, keys, expiring: random.pick([0.6, 0.9]) },
    ...(kinds && { kinds: { ...kinds, expiring: 0.7 } }),
  };
}
