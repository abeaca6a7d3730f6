/** Faults that set one clock wrong at a time, by more than nodes tolerate. No value may expire early for that. */
import type { ChaosNode } from "./chaos-node.ts";
import { below, between, impair, rest, type Strike, shuffled } from "./strike.ts";

/** Within and beyond the minute by which a timestamp may be ahead, a receipt's life, and a day's window. */
const OFFSETS_MS = [30_000, 90_000, 7_200_000, 172_800_000];
const TWO_HOURS_MS = 7_200_000;
const STROBES = 3;

function twoNodes(strike: Strike): [ChaosNode, ChaosNode] {
  const [one = 0, other = 0] = shuffled(strike);
  return [strike.cluster.node(one), strike.cluster.node(other)];
}

function anyOffsetMs(strike: Strike): number {
  return OFFSETS_MS[below(strike, OFFSETS_MS.length)] ?? 0;
}

function stepClock({ health }: Strike, node: ChaosNode, fromMs: number, skewMs: number): void {
  if (skewMs > fromMs) health.noteForwardJump(node.number);
  node.control({ skewMs });
}

async function restartWrong(strike: Strike, node: ChaosNode, dead: number[]): Promise<void> {
  // More often ahead, which ends values and receipts.
  const skewMs = anyOffsetMs(strike) * (strike.random() < 0.75 ? 1 : -1);
  strike.note(`restart ${node.number} with its clock off by ${skewMs} ms`);
  await node.kill();
  node.control({ skewMs });
  node.start();
  await node.ready();
  await strike.cluster.untilAllUp(60_000, dead);
  await impair(strike, dead);
  await strike.wait(between(strike, 4_000, 8_000));
  stepClock(strike, node, skewMs, 0);
  await strike.wait(between(strike, 500, 3_000));
}

export async function restartedWrong(strike: Strike): Promise<void> {
  const [node] = twoNodes(strike);
  await impair(strike, [node.number]);
  await restartWrong(strike, node, []);
}

export async function wrongBesideDead(strike: Strike): Promise<void> {
  const [node, dead] = twoNodes(strike);
  strike.note(`kill -9 ${dead.number}`);
  await dead.kill();
  await restartWrong(strike, node, [dead.number]);
  dead.start();
  await dead.ready();
}

/** As in a cluster of three with a dead node: the two are a majority of some keys' owners, and their clocks disagree. */
export function wrongWithOnePeer(strike: Strike): Promise<void> {
  const { cluster, health } = strike;
  const [node] = twoNodes(strike);
  const peer = shuffled(strike).find((other) => cluster.node(other).region !== node.region) ?? 0;
  strike.note(`restart ${node.number} two hours ahead, cut off from all but ${peer}`);
  return health.whileClocksSplit(async () => {
    await node.kill();
    for (const other of rest([node.number, peer])) {
      cluster.network.cut(node.number, other);
      cluster.network.cut(other, node.number);
    }
    node.control({ skewMs: TWO_HOURS_MS });
    node.start();
    await node.ready();
    await strike.wait(between(strike, 8_000, 12_000));
    cluster.network.heal();
    node.control({});
    await cluster.untilAllUp(60_000);
  });
}

export async function strobed(strike: Strike): Promise<void> {
  const [node] = twoNodes(strike);
  await impair(strike, []);
  for (const skewMs of [anyOffsetMs(strike), -anyOffsetMs(strike)]) {
    strike.note(`clock of ${node.number} jumps by ${skewMs} ms and back, ${STROBES} times`);
    for (let jump = 0; jump < 2 * STROBES; jump++) {
      if (jump % 2 === 0) stepClock(strike, node, 0, skewMs);
      else stepClock(strike, node, skewMs, 0);
      await strike.wait(between(strike, 500, 1_500));
    }
  }
}

/** The timestamps that the node writes meanwhile stay in the future for longer than its clock does. */
export async function brieflyAhead(strike: Strike): Promise<void> {
  const [node] = twoNodes(strike);
  const skewMs = Math.round(between(strike, 20_000, 120_000));
  await impair(strike, []);
  strike.note(`clock of ${node.number} ahead by ${skewMs} ms for a moment`);
  stepClock(strike, node, 0, skewMs);
  await strike.wait(between(strike, 300, 1_500));
  node.control({});
  await strike.wait(between(strike, 4_000, 8_000));
}
