/**
 * Turns each storage node of a world into a machine, and adds further nodes to some of them. So a world has as many
 * machines as it had nodes, and must tolerate the same faults. Draws from its own random stream.
 */
import { drawRingSmoke } from "../draw-ring-smoke.ts";
import type { MachineOptions, SimOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import { drawSupervised, type StorageNodes } from "./draw-supervisors.ts";

/** Further nodes, to pick from. Each costs as much as any other node. */
const FURTHER_NODES = [1, 2, 2, 3, 3];
const FURTHER_NODES_OF_SMALL_WORLD = [1, 1, 2];
/** Mostly three machines, the fewest that survive the loss of one. */
const FOUNDERS_OF_SMALL_WORLD = [1, 2, 2, 3, 3, 3, 3] as const;
const BACKUPS_OF_SMALL_WORLD = 2;
/** The share of worlds that end with the outage of a machine (outage.ts). */
const OUTAGE_SHARE = 0.4;
const SUPERVISED_SHARE = 0.6;

/** The profile `machines`: the worlds of `ring-smoke`, with a few backups. */
export function drawSmallMachines(seed: number): SimOptions {
  return { ...drawRingSmoke(seed, FOUNDERS_OF_SMALL_WORLD), backups: BACKUPS_OF_SMALL_WORLD };
}

export function withMachines(drawn: SimOptions, isSmall: boolean): SimOptions {
  const random = streamOf(drawn.seed, "options of machines");
  const { ring, clocks, gateways } = drawn;
  const labels = drawLabels(drawn, random);
  const { founders, spares, ...supervised } = random.chance(SUPERVISED_SHARE)
    ? drawSupervised(drawn, random, { isSmall, grows: labels.labelling !== null })
    : drawRunByHand(drawn, random, isSmall);
  const ofGateways = Array.from({ length: gateways }, () => random.pick(founders));
  const ofNodes = [...founders, ...spares, ...ofGateways];
  const wrongNodes = [...ofNodes.keys()].filter((node) =>
    clocks?.wrongNodes.some((machine) => machine % drawn.nodes === ofNodes[node]),
  );
  return {
    ...drawn,
    nodes: founders.length + spares.length,
    ring: ring && { ...ring, founders: founders.length },
    ...(clocks && { clocks: { ...clocks, wrongNodes } }),
    machines: { ofNodes, ...labels, ...supervised, ...drawFaults(drawn, random) },
  };
}

function drawRunByHand(
  { nodes, ring }: SimOptions,
  random: SeededRandom,
  isSmall: boolean,
): StorageNodes {
  const further = random.pick(isSmall ? FURTHER_NODES_OF_SMALL_WORLD : FURTHER_NODES);
  const machines = Array.from({ length: nodes }, (_, machine) => machine);
  const founding = ring?.founders ?? nodes;
  const founders = machines.slice(0, founding);
  const spares = machines.slice(founding);
  // One machine with most of the nodes is the hardest case for majorities.
  const largest = random.chance(0.4) ? random.below(founding) : null;
  founders.push(largest ?? random.below(founding));
  for (let left = further - 1; left > 0; left--) {
    const machine = largest ?? random.below(nodes);
    const isSpare = machine >= founding || (ring !== null && random.chance(0.4));
    (isSpare ? spares : founders).push(machine);
  }
  return { founders, spares };
}

type LabelOptions = Pick<MachineOptions, "labelling" | "labelsSingleNodes">;

function drawLabels({ ring, safetyMs }: SimOptions, random: SeededRandom): LabelOptions {
  const labelsSingleNodes = random.chance(0.6);
  // Only an operator who rebalances can label a running cluster.
  if (ring === null || random.chance(0.35)) return { labelling: null, labelsSingleNodes };
  const labelling = {
    afterMs: random.between(0.05, 0.6) * safetyMs,
    isNodeByNode: random.chance(0.4),
  };
  return { labelling, labelsSingleNodes };
}

function drawFaults(
  { safetyMs, outrun }: SimOptions,
  random: SeededRandom,
): Omit<MachineOptions, "ofNodes" | "supervisors" | keyof LabelOptions> {
  const often = (probability: number, most: number): number =>
    random.chance(probability) ? safetyMs / random.between(1.5, most) : 0;
  return {
    crashMs: often(0.5, 3),
    pauseMs: often(0.35, 3),
    cutMs: often(0.5, 3),
    loseDiskMs: often(0.7, 6),
    atSteps: random.pick([0, 0.2, 0.5]),
    endsWithOutage: random.chance(OUTAGE_SHARE) && outrun === undefined,
  };
}
