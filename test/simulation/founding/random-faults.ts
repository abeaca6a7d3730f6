/** A random world of founders: they start in any order, crash at any point, and all but one may lose their disks. */

import { SeededRandom } from "../seeded-random.ts";
import { peerUrlOf } from "../sim-network.ts";
import type { FoundingOptions, FoundingWorld } from "./founding-world.ts";

const FAULTS_MS = 8_000;
/** A start takes about half of these. The others are the reservation, the cluster's id and its layouts. */
const COMMITS_MAX = 16;

export function drawFounding(seed: number): FoundingOptions {
  const random = new SeededRandom(Math.imul(seed + 3, 0x9e3779b1));
  const founders = random.pick([1, 2, 3, 3, 3, 3, 3, 3]);
  const loss = random.pick([0, 0, 0.02, 0.1]);
  // Another name of the same machine, which no node advertises.
  const prefix = random.pick(["", "", "pod."]);
  return {
    seed,
    founders,
    others: random.pick([0, 0, 1, 2]),
    syncMs: random.pick([1, 20, 300]),
    network: {
      loseRequest: loss,
      loseResponse: loss,
      duplicate: random.pick([0, 0.2]),
      nearMs: random.pick([1, 30]),
      farMs: [],
      jitter: 2,
      slowOneIn: random.pick([0, 10]),
      turnMs: random.pick([0, 2]),
    },
    config: {
      bootstrapExpect: random.pick([founders, founders, founders, 1]),
      founders: Array.from({ length: founders }, (_, index) =>
        peerUrlOf(index).replace("//", `//${prefix}`),
      ),
    },
  };
}

export async function playRandomFaults(world: FoundingWorld): Promise<void> {
  const { random, machines, founders, network } = world;
  const survivor = random.pick(founders);
  const mayLose = random.chance(0.7) ? founders.filter((one) => one !== survivor) : [];
  // Most of the protocol takes a few round trips, so most losses are aimed at its steps.
  const steps = [
    () => world.reservationOf(0) !== null,
    () => world.reservationOf(survivor.index) !== null,
    () => world.clusters.size > 0,
    () => machines.some(({ index }) => world.layoutOf(index)?.formed === true),
  ];
  let aim = random.chance(0.7) ? random.pick(steps) : null;
  const faultChance = random.pick([0.1, 0.3, 0.6]);
  network.beginFaults();
  while (world.nowMs < FAULTS_MS) {
    if (await world.run(random.between(0, 400), aim ?? undefined)) {
      aim = null;
      isolate(world, survivor.index);
      await world.run(random.pick([0, 0, 1_500]));
      for (const { index } of mayLose) loseDisk(world, index);
    }
    for (const { index } of machines) if (random.chance(0.4)) world.start(index);
    if (!random.chance(faultChance)) continue;
    const machine = random.pick(machines);
    const { index } = machine;
    random.pick([
      () => world.crash(index),
      () => Object.assign(machine, { commitsLeft: random.below(COMMITS_MAX) }),
      () => machine.process?.arm("after-send", 1 + random.below(8)),
      () => machine.process?.stall(random.between(0, 3_000)),
      () => cut(world, index, random.pick(machines).index),
      () => mayLose.includes(machine) && loseDisk(world, index),
    ])();
  }
}

function loseDisk(world: FoundingWorld, index: number): void {
  const stage = world.clusters.size > 0 ? "after" : "before";
  world.reached.add(`${index === 0 ? "first" : "other"} disk lost ${stage} the creation`);
  world.loseDisk(index);
}

function isolate(world: FoundingWorld, node: number): void {
  for (const { index } of world.machines) {
    cut(world, node, index);
    cut(world, index, node);
  }
}

function cut({ network, clock, random }: FoundingWorld, from: number, to: number): void {
  network.cut(from, to);
  clock.after(random.between(500, 4_000), () => network.mend(from, to));
}
