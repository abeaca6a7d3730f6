/** Adds NAT resets and peer streams to a world, and the check of latency to some. Draws from its own random streams. */
import { likeProduction } from "../late/draw-lateness.ts";
import type { SimOptions } from "../options.ts";
import { streamOf } from "../seeded-random.ts";

const NAT_SHARE = 0.25;
/** Only requests by HTTP are duplicated and overtake each other, so the other worlds remain as important. */
const STREAMS_SHARE = 0.5;
/** Of the worlds that allow it. The check costs about as much as a small world. */
const LATENCY_SHARE = 0.15;

export function withGrayFaults(drawn: SimOptions): SimOptions {
  const random = streamOf(drawn.seed, "options of gray faults");
  const natResetMs = random.chance(NAT_SHARE) ? drawn.safetyMs / random.between(1, 4) : 0;
  const hasStreams = streamOf(drawn.seed, "peer streams").chance(STREAMS_SHARE);
  // No NAT stands between the members of a machine, and the bounds of latency allow no time for passing a request.
  if (drawn.channel !== undefined) return { ...drawn, hasStreams };
  const options = { ...drawn, natResetMs, hasStreams };
  return random.chance(LATENCY_SHARE) && allowsLatencyCheck(drawn) ? measurable(options) : options;
}

/** One silent owner must leave a quorum. Reaping worlds have deadlines of a few round trips. */
function allowsLatencyCheck({ copies, ring, reaping, watch, kinds }: SimOptions): boolean {
  const isQuiet = ring === null && reaping === null && watch === undefined;
  return isQuiet && copies >= 3 && kinds?.atomicKeys !== 0 && kinds?.transactions === undefined;
}

/** Keeps the distances, but little else that takes time. A list asks for enough rows at once. */
function measurable({ listQuotaRows: _, ...drawn }: SimOptions): SimOptions {
  const { network, syncs, ...rest } = likeProduction(drawn);
  return {
    ...rest,
    checksLatency: true,
    network: { ...network, farMs: drawn.network.farMs, jitter: 0.1 },
    ...(syncs && { syncs: { ...syncs, syncMs: Math.min(syncs.syncMs, 1) } }),
  };
}
