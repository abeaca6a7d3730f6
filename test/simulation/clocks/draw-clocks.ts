/** Adds wrong clocks to a world of any profile. Draws from its own random stream. */
import type { ClockOptions, SimOptions } from "../options.ts";
import { streamOf } from "../seeded-random.ts";

/** The share of worlds with the faults of faults/clock-faults.ts. */
const FAULTS_SHARE = 0.35;
/** The share of those in which any number of clocks may be wrong. In the others it is a minority. */
const BEYOND_SHARE = 0.12;
const HOUR_MS = 3_600_000;

export function withWrongClocks(drawn: SimOptions): SimOptions {
  const random = streamOf(drawn.seed, "options of clocks");
  const { nodes, gateways, ring, safetyMs, faults, kinds, workload, reaping } = drawn;
  const hasFaults = random.chance(FAULTS_SHARE);
  if (!hasFaults && faults.clockJumpMs === 0) return drawn;
  const machines = nodes + gateways;
  const minority = Math.max(1, Math.floor(((ring?.founders ?? machines) - 1) / 2));
  const count = random.chance(BEYOND_SHARE) ? machines : random.integer(1, minority);
  const first = random.below(machines);
  // A world that reaps needs its quiet periods.
  const often = (probability: number): number =>
    hasFaults && random.chance(probability) ? safetyMs / random.between(1, reaping ? 2 : 4) : 0;
  const clocks: ClockOptions = {
    wrongNodes: Array.from({ length: count }, (_, i) => (first + i) % machines),
    wrongByMs: random.pick([10_000, 200_000, 3 * HOUR_MS, 72 * HOUR_MS]),
    restartMs: often(0.6),
    strobeMs: often(0.6),
    blipMs: often(0.6),
    besideDead: random.pick([0, 0.3, 0.8]),
  };
  if (!hasFaults) return { ...drawn, clocks };
  // A wrong clock shows only in what expires.
  const expiring = random.pick([0.2, 0.5]);
  return {
    ...drawn,
    clocks,
    // Skew is slack for the checkers, and would cover a TTL of seconds.
    skewMs: random.chance(0.7) ? drawn.skewMs % 100 : drawn.skewMs,
    workload: { ...workload, expiring: Math.max(workload.expiring, expiring) },
    ...(kinds && { kinds: { ...kinds, expiring: Math.max(kinds.expiring, expiring) } }),
  };
}
