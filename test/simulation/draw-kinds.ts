/**
 * Small worlds with atomic keys and counters. Every kind of fault occurs in some of them. A third rebalance, and one in
 * seven is long enough to reap.
 */
import { RECEIPT_LIMITS } from "../../src/core/atomic/ledger.ts";
import { drawFaults, withMuchToForget } from "./draw-options.ts";
import { drawRingSmoke } from "./draw-ring-smoke.ts";
import { drawSmoke } from "./draw-smoke.ts";
import type { KindOptions, SimOptions } from "./options.ts";
import { type SeededRandom, streamOf } from "./seeded-random.ts";

type KindWorld = SimOptions & { readonly kinds: KindOptions };

/** In reaping worlds. A key is not reaped before its receipts have expired. */
const RECEIPT_LIFE_MS = 1_800;

export function drawKinds(seed: number, shares = { moving: 0.35, reaping: 0.15 }): SimOptions {
  const random = streamOf(seed, "options of kinds");
  const shaped = random.chance(shares.moving) ? drawMoving(seed, random) : drawFixed(seed, random);
  const drawn: KindWorld = {
    ...shaped,
    durability: random.chance(0.1) ? "process" : "power",
    gossipIntervalMs: random.integer(1_000, 2_000),
    // An operation under contention takes up to six round trips, and a round waits a second for a lost message.
    requestTimeoutMs: random.integer(1_200, 2_500),
    antiEntropyIntervalMs: random.integer(1_500, 4_000),
    scrubIntervalMs: random.chance(0.1) ? 1_000 : 0,
    hintAgeMs: random.chance(0.25) ? 1_500 : 0,
    outOfReach: 0,
    workload: { ...shaped.workload, operations: 0, keys: 0, races: 0, valuesInFiles: 0 },
    kinds: { ...drawClients(random), foldedKeys: seed % 2 === 0 ? "all" : "cold" },
  };
  return random.chance(shares.reaping) ? withReaping(drawn, random) : drawn;
}

function drawFixed(seed: number, random: SeededRandom): SimOptions {
  const small = drawSmoke(seed);
  const nodes = random.pick([3, 3, 3, 3, 4, 4, 5]);
  const safetyMs = random.integer(2_500, 4_000);
  return {
    ...small,
    safetyMs,
    nodes,
    gateways: random.chance(0.05) ? 1 : 0,
    copies: Math.min(nodes, random.pick([3, 3, 3, 3, 3, 3, 5, 5, 4, 2, 1])),
    faults: drawFaults(random, safetyMs * random.pick([1, 2, 3])),
  };
}

function drawMoving(seed: number, random: SeededRandom): SimOptions {
  const small = drawRingSmoke(seed);
  const { ring, safetyMs } = small;
  return {
    ...small,
    ring: ring && { ...ring, stepCuts: random.pick([0, 0, 0, 0.5]) },
    faults: drawFaults(random, 2 * safetyMs),
  };
}

function drawClients(random: SeededRandom): KindOptions {
  const atomicKeys = random.pick([0, 1, 1, 1, 1, 2]);
  const weight = (usual: number): number => (random.chance(0.75) ? usual : 0);
  return {
    atomicKeys,
    counterKeys: atomicKeys === 0 || random.chance(0.25) ? 1 : 0,
    windowSeconds: random.pick([1, 2, 86_400, 86_400]),
    operations: random.integer(25, 45),
    mix: [random.pick([3, 8, 16]), 4, weight(2), weight(5), weight(1), weight(1)],
    retries: [weight(2), 1, weight(3), weight(1)],
    expiring: random.pick([0, 0, 0.4]),
    deleting: random.pick([0, 0.1, 0.25]),
    refusePass: random.pick([0, 0.5, 0.9]),
    receipts: { ...RECEIPT_LIMITS, max: random.pick([RECEIPT_LIMITS.max, 2, 6]) },
  };
}

/** Shortens the waits further than the other profiles do. Two pauses must be long enough to reap a key. */
function withReaping(drawn: KindWorld, random: SeededRandom): SimOptions {
  const { ring, network, kinds } = drawn;
  const safetyMs = random.integer(15_000, 18_000);
  const messageLifeMs = random.integer(350, 450);
  const farMs = network.farMs.map((row) => row.map((ms) => ms / 8));
  const faults = drawFaults(random, safetyMs);
  const forgetting = withMuchToForget({
    ...drawn,
    safetyMs,
    skewMs: drawn.skewMs % 100,
    requestTimeoutMs: random.integer(200, 300),
    reaping: { messageLifeMs, graceMs: 2 * messageLifeMs, contextEntriesMax: 0 },
    ring: ring && { ...ring, targetMs: safetyMs / 2, stepCuts: 0 },
    network: { ...network, farMs, turnMs: Math.min(network.turnMs, 1) },
    faults: { ...faults, clockJumpMs: random.chance(0.4) ? safetyMs / 4 : 0 },
  });
  return {
    ...forgetting,
    copies: drawn.copies,
    faults: { ...forgetting.faults, absence: random.pick([0, 0, 0.6]) },
    kinds: { ...kinds, receipts: { ...kinds.receipts, lifeMs: RECEIPT_LIFE_MS } },
  };
}
