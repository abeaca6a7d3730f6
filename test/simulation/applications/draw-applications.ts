/**
 * The profile `applications`: default clients beside a cluster that is calm, is restarted machine by machine, or suffers
 * kills and partitions. No message is lost otherwise, no disk is damaged and no clock is wrong.
 */
import { drawNetwork } from "../draw-options.ts";
import { CALM } from "../draw-ring.ts";
import { drawSmoke } from "../draw-smoke.ts";
import type { ApplicationOptions, NetworkOptions, SimOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";

/** The members of each machine. */
const SHAPES = [[1, 1, 1], [1, 1, 1, 1], [1, 1, 1, 1, 1], [2, 1, 1], [2, 2, 2], [3], [2, 2], [1]];
const SHAPE_WEIGHTS = [10, 6, 4, 5, 1, 1, 1, 1];
const REAPING_SHARE = 0.25;
/** A request must time out within a message's lifetime. Links are shorter too, so that none does. */
const REAPING = { messageLifeMs: 400, graceMs: 800, contextEntriesMax: 2 };
const REAPING_TIMEOUT_MS = 300;
const REAPING_DISTANCE = 0.15;

export function drawApplications(seed: number): SimOptions {
  const random = streamOf(seed, "options of applications");
  const cores = SHAPES[random.weighted(SHAPE_WEIGHTS)] as number[];
  const nodes = cores.reduce((sum, members) => sum + members);
  const regions = Math.min(cores.length, random.pick([1, 2, 3, 3]));
  // With fewer than three machines, a quorum needs each.
  const events: ApplicationOptions["events"] =
    cores.length < 3 ? "none" : random.pick(["none", "restarts", "restarts", "faults"] as const);
  const reaps = random.chance(REAPING_SHARE);
  const hasCores = nodes > cores.length;
  const copies = events === "none" ? random.pick([3, 3, 2, 5]) : 3;
  // With the default, all stories would spend a fault waiting for their first timeout.
  const timeoutMs = events === "faults" ? 700 : 5_000;
  return {
    ...drawSmoke(seed),
    nodes,
    gateways: !hasCores && random.chance(0.15) ? 1 : 0,
    regions,
    copies: Math.min(copies, cores.length),
    cacheBytes: 1_048_576,
    requestTimeoutMs: reaps ? REAPING_TIMEOUT_MS : timeoutMs,
    safetyMs: reaps ? 4_000 : 2_000,
    reaping: reaps ? REAPING : null,
    // What a restarted node has missed must not be repaired before the applications meet it.
    antiEntropyIntervalMs: random.pick([2_000, 12_000]),
    skewMs: 0,
    driftPpm: 0,
    clusterVersion: "current",
    // The end of a stream at an orderly stop is the listener's work, which is not simulated.
    hasStreams: events !== "restarts" && random.chance(0.5),
    syncs: { syncMs: random.pick([0, 2, 10]), slowDiskMs: 0, blackoutMs: 0 },
    network: drawLinks(random, regions, reaps ? REAPING_DISTANCE : 1),
    faults: CALM,
    ...(hasCores && withCores(random, cores)),
    applications: { events, stories: random.integer(3, 4) },
  };
}

function drawLinks(random: SeededRandom, regions: number, scale: number): NetworkOptions {
  const { nearMs, farMs, jitter } = drawNetwork(random, regions);
  return {
    loseRequest: 0,
    loseResponse: 0,
    duplicate: 0,
    slowOneIn: 0,
    nearMs,
    farMs: farMs.map((row) => row.map((delayMs) => Math.max(nearMs, scale * delayMs))),
    jitter,
    turnMs: random.pick([0, 0, 1, 5]),
  };
}

function withCores(
  random: SeededRandom,
  cores: readonly number[],
): Pick<SimOptions, "machines" | "channel"> {
  return {
    machines: {
      ofNodes: cores.flatMap((length, machine) => Array.from({ length }, () => machine)),
      labelling: null,
      labelsSingleNodes: true,
      supervisors: { cores, resizeMs: 0 },
      crashMs: 0,
      pauseMs: 0,
      cutMs: 0,
      loseDiskMs: 0,
      atSteps: 0,
      endsWithOutage: false,
    },
    channel: { faultMs: 0, delayMs: random.pick([0.05, 0.5, 5]), arriving: 0.2, rivals: 0 },
  };
}
