/**
 * The profile `channel`: small worlds whose machines have supervisors and the local channel. Members crash and pause,
 * and links between machines fail. No disk is damaged and no clock is wrong, so the checkers need no excuse.
 */
import { drawKinds } from "../draw-kinds.ts";
import { CALM } from "../draw-ring.ts";
import { drawSmoke } from "../draw-smoke.ts";
import type { ChannelOptions, MachineOptions, SimOptions, WorkloadOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";

/** The members of each machine. With fewer copies than machines, a home member may own no copy of its key. */
const SHAPES = [[2], [3], [2, 1], [2, 2], [2, 1, 1], [2, 2, 2]];
/** The cost of a world rises with the square of its members. */
const SHAPE_WEIGHTS = [6, 2, 6, 1, 4, 1];
/** Large values make a world ten times as long, so only the smallest have them. */
const MEMBERS_WITH_FILES_MAX = 3;
const FILES_SHARE = 0.15;
const KINDS_SHARE = 0.3;
/** Writes are what must not be repeated or coordinated elsewhere. */
const MIX = [18, 18, 10, 20, 2, 12, 8, 4];

export function drawChannel(seed: number): SimOptions {
  const random = streamOf(seed, "options of the local channel");
  const cores = SHAPES[random.weighted(SHAPE_WEIGHTS)] as number[];
  const isPlain = !random.chance(KINDS_SHARE);
  const drawn = isPlain ? drawSmoke(seed) : drawKinds(seed, { moving: 0, reaping: 0 });
  const safetyMs = random.integer(2_000, 3_500);
  const { crashMs, crashMidCommit, partitionMs, partitionForMs, partitionShapes } = drawn.faults;
  const ofNodes = cores.flatMap((count, machine) => Array.from({ length: count }, () => machine));
  const often = (probability: number, most: number): number =>
    random.chance(probability) ? safetyMs / random.between(1, most) : 0;
  const machines: MachineOptions = {
    ofNodes,
    labelling: null,
    labelsSingleNodes: true,
    supervisors: { cores, resizeMs: 0 },
    crashMs: often(0.15, 2),
    pauseMs: often(0.15, 2),
    cutMs: often(0.25, 2),
    loseDiskMs: 0,
    atSteps: 0,
    endsWithOutage: false,
  };
  return {
    ...drawn,
    nodes: ofNodes.length,
    gateways: 0,
    copies: random.pick([3, 3, 3, 2, 2, 1]),
    durability: "power",
    safetyMs,
    skewMs: drawn.skewMs % 100,
    outOfReach: 0,
    machines,
    channel: drawSockets(random, often(0.85, 10), isPlain),
    faults: {
      ...CALM,
      crashMs: random.chance(0.3) ? 2 * crashMs : 0,
      crashMidCommit,
      downForMs: random.pick([5, 200, 1_000]),
      partitionMs,
      partitionForMs,
      partitionShapes,
    },
    workload: isPlain ? drawClients(random, drawn.workload, ofNodes.length) : drawn.workload,
  };
}

function drawClients(
  random: SeededRandom,
  drawn: WorkloadOptions,
  members: number,
): WorkloadOptions {
  const valuesInFiles = members <= MEMBERS_WITH_FILES_MAX && random.chance(FILES_SHARE) ? 0.2 : 0;
  return { ...drawn, operations: random.integer(24, 36), mix: MIX, races: 0, valuesInFiles };
}

function drawSockets(random: SeededRandom, faultMs: number, isPlain: boolean): ChannelOptions {
  return {
    faultMs,
    delayMs: random.pick([0.05, 0.5, 5]),
    arriving: random.pick([0.2, 0.5, 0.8]),
    rivals: isPlain ? random.integer(2, 6) : 0,
  };
}
