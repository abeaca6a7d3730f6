/**
 * Small worlds in which many commits fail. Seven in ten have plain keys, and the others atomic keys, counters and
 * transactions.
 */
import { drawKinds } from "../draw-kinds.ts";
import { CALM } from "../draw-ring.ts";
import { drawSmoke } from "../draw-smoke.ts";
import type { SimOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import { drawTransactions } from "../transactions/draw-transactions.ts";

export function drawFullDisks(seed: number): SimOptions {
  const random = streamOf(seed, "options of full disks");
  const isPlain = random.chance(0.7);
  const isCalm = isPlain && random.chance(0.5);
  const drawn = isPlain ? drawPlain(seed, random, isCalm) : drawOtherKinds(seed, random);
  return {
    ...drawn,
    faults: { ...drawn.faults, diskFullMs: drawn.safetyMs * random.pick([1, 4]) },
    fullDisks: {
      failureMs: random.pick([30, 100, 300]),
      tightening: random.pick([0, 0.5, 1]),
      contests: isPlain ? random.integer(8, 16) : 0,
      isCalm,
    },
  };
}

/** No row is damaged or lost, because a coordinator knows the winner of a race only from its row. */
function drawPlain(seed: number, random: SeededRandom, isCalm: boolean): SimOptions {
  const small = drawSmoke(seed);
  const { faults, workload } = small;
  return {
    ...small,
    gateways: random.chance(0.3) ? 1 : 0,
    faults: isCalm ? CALM : { ...faults, forgetRowMs: 0, loseDatabaseMs: 0 },
    workload: {
      ...workload,
      operations: random.integer(10, 40),
      keys: random.integer(2, 6),
      valuesInFiles: 0,
    },
  };
}

function drawOtherKinds(seed: number, random: SeededRandom): SimOptions {
  return random.chance(0.5) ? drawTransactions(seed) : drawKinds(seed, { moving: 0.2, reaping: 0 });
}

/** Removes from a calm world all that could make a coordinator seem unresponsive. Call it after all other draws. */
export function keptCalm(drawn: SimOptions): SimOptions {
  const { fullDisks, machines, network, syncs } = drawn;
  if (fullDisks?.isCalm !== true) return drawn;
  if (machines !== undefined) return { ...drawn, fullDisks: { ...fullDisks, isCalm: false } };
  const { clocks: _clocks, late: _late, overload: _overload, ...rest } = drawn;
  return {
    ...rest,
    natResetMs: 0,
    network: { ...network, loseRequest: 0, loseResponse: 0, slowOneIn: 0 },
    ...(syncs && { syncs: { ...syncs, slowDiskMs: 0 } }),
  };
}
