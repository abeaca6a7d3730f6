/**
 * Small worlds with transactions. They have the clusters and faults of draw-kinds.ts. What is slow to simulate comes in
 * a minority of them: watchers, backups, quotas and reaping.
 */
import { drawKinds } from "../draw-kinds.ts";
import { withReaders } from "../draw-watch.ts";
import type { KindOptions, NetworkOptions, SimOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import { APPLICATION_KEYS } from "./applications.ts";

const SHARES = { moving: 0.2, reaping: 0.03 };
const SHORTER = 0.6;
/** These keep the up to five nodes that were drawn. */
const LARGER_SHARE = 0.2;
/** These keep the network that was drawn. */
const ROUGH_SHARE = 0.15;
const WATCH_SHARE = 0.08;
const BACKUP_SHARE = 0.12;
const QUOTA_SHARE = 0.03;

export function drawTransactions(seed: number): SimOptions {
  const random = streamOf(seed, "options of transactions");
  const shaped = smaller(drawKinds(seed, SHARES), random);
  const drawn: SimOptions = {
    ...shaped,
    gossipIntervalMs: random.integer(1_500, 2_500),
    network: random.chance(ROUGH_SHARE) ? shaped.network : milder(shaped.network),
    kinds: drawClients(random, shaped.kinds as KindOptions, shaped.safetyMs),
    ...(random.chance(BACKUP_SHARE) && { backups: 2 }),
    ...(random.chance(QUOTA_SHARE) && { hasQuotas: true }),
  };
  return random.chance(WATCH_SHARE) ? withReaders(drawn, random) : drawn;
}

/** The idle traffic of a cluster costs more than its clients: it grows with the time, and with the square of the size. */
function smaller(drawn: SimOptions, random: SeededRandom): SimOptions {
  const { ring, reaping, copies } = drawn;
  const safetyMs = Math.floor(drawn.safetyMs * (reaping === null ? SHORTER : 1));
  if (ring !== null || random.chance(LARGER_SHARE)) return { ...drawn, safetyMs };
  return { ...drawn, safetyMs, nodes: 3, copies: Math.min(copies, 3) };
}

/** A transaction takes four round trips or more, so in a short world few get far on a slow and lossy network. */
function milder(network: NetworkOptions): NetworkOptions {
  const { nearMs, farMs, turnMs, loseRequest, loseResponse } = network;
  return {
    ...network,
    farMs: farMs.map((row) => row.map((ms) => Math.max(nearMs, ms / 6))),
    turnMs: Math.min(turnMs, 5),
    loseRequest: loseRequest / 4,
    loseResponse: loseResponse / 4,
  };
}

function drawClients(random: SeededRandom, kinds: KindOptions, safetyMs: number): KindOptions {
  const application = random.pick(["transfers", "index", "none"] as const);
  const weight = (usual: number): number => (random.chance(0.75) ? usual : 0);
  const receipts = {
    ...kinds.receipts,
    ...(random.chance(0.3) && { max: 1 }),
    ...(random.chance(0.4) && { marksMax: 1 }),
    ...(random.chance(0.4) && { decisionsMax: 1 }),
  };
  return {
    ...kinds,
    atomicKeys: application === "none" ? random.integer(2, 3) : APPLICATION_KEYS[application] + 1,
    counterKeys: 0,
    operations: random.integer(8, 16),
    // A write without an issue time keeps its receipt, and so would fill a tiny ledger for the whole run.
    retries: receipts.max <= 2 ? [0, 0, 4, weight(1)] : kinds.retries,
    expiring: random.pick([0, 0.4]),
    receipts,
    transactions: {
      application,
      givesUp: random.chance(0.85),
      mix: [weight(4), 3, 5, 4, weight(2), weight(2)],
      ...(random.chance(0.12) && { enabledAfterMs: random.between(0, safetyMs / 2) }),
    },
  };
}
