/** Adds late requests, long pauses and wrong client clocks to a world. Draws from its own random stream. */
import { RECEIPT_LIMITS } from "../../../src/core/atomic/ledger.ts";
import { GRACE_DEFAULT_MS, SESSION_LIFE_MS } from "../../../src/core/base/limits.ts";
import type { LateOptions, SimOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
/** Just below and above a message's life, above a receipt's and a peer session's, and above the grace period. */
const WAITS_MS = [30_000, 100_000, 130_000, 130_000, 10 * MINUTE_MS, 2 * HOUR_MS, 2 * HOUR_MS];
const BEYOND_GRACE_MS = GRACE_DEFAULT_MS + 2 * HOUR_MS;
/** Such a world costs ten times as much as another. */
const OTHERS_RUN_SHARE = 0.03;
const OTHERS_RUN_FOR_MS = 130_000;
/** The default of `--request-timeout-ms`. */
const TRIAL_TIMEOUT_MS = 5_000;

export function withLateness(drawn: SimOptions): SimOptions {
  // The members of such a world have their own pauses, and its seeds must stay cheap.
  if (drawn.channel !== undefined) return drawn;
  const random = streamOf(drawn.seed, "options of lateness");
  const hasAtomicKeys = (drawn.kinds?.atomicKeys ?? 0) > 0;
  const isLate = random.chance(lateShareOf(drawn)) && !drawn.backups;
  const holdRequest = isLate ? random.pick([0, 0.05, 0.15]) : 0;
  const holdMessage = isLate ? random.pick([0, 0.01, 0.04]) : 0;
  const isHolding = holdRequest + holdMessage > 0;
  const isPaused = isLate && (!isHolding || random.chance(0.4));
  const othersRun = isPaused && random.chance(drawn.reaping === null ? OTHERS_RUN_SHARE : 0.7);
  const late: LateOptions = {
    holdRequest,
    holdMessage,
    pauseMs: isPaused ? drawPauseMs(drawn, random, othersRun) : 0,
    othersRun,
    idleMs: isHolding && random.chance(isPaused ? 0.3 : 0.9) ? drawWaitMs(drawn, random) : 0,
    clientClockMs: hasAtomicKeys ? random.pick([0, 0, 20_000, 200_000, HOUR_MS, 36 * HOUR_MS]) : 0,
    datedLanes: hasAtomicKeys ? random.pick([0, 0.7, 1, 1]) : 0,
    trial: hasAtomicKeys ? drawTrial(drawn, random) : null,
  };
  // Drift is never undone, so over hours it would leave all clocks wrong.
  const driftPpm = Math.floor(
    drawn.driftPpm * Math.min(1, MINUTE_MS / (late.pauseMs + late.idleMs)),
  );
  const options = { ...drawn, driftPpm, late };
  return late.trial === null ? options : likeProduction(options);
}

function lateShareOf({ kinds }: SimOptions): number {
  // A late world costs twice as much as another, and transactions need many seeds.
  if (kinds?.transactions !== undefined) return 0.1;
  return (kinds?.atomicKeys ?? 0) > 0 ? 0.5 : 0.25;
}

function drawPauseMs(drawn: SimOptions, random: SeededRandom, othersRun: boolean): number {
  if (!othersRun) return drawWaitMs(drawn, random);
  return drawn.reaping === null ? OTHERS_RUN_FOR_MS : random.integer(2_000, 6_000);
}

function drawWaitMs({ watch, workload, kinds }: SimOptions, random: SeededRandom): number {
  const waitMs = random.pick([...WAITS_MS, BEYOND_GRACE_MS]);
  // Readers go on acting while the nodes are paused. The clients do not expect their sessions to end.
  const isBounded = watch !== undefined || (kinds === undefined && workload.sessions);
  return isBounded ? Math.min(waitMs, SESSION_LIFE_MS / 4) : waitMs;
}

function drawTrial(
  { reaping, watch, kinds }: SimOptions,
  random: SeededRandom,
): LateOptions["trial"] {
  if (reaping !== null || watch !== undefined || kinds?.transactions !== undefined) return null;
  return ([null, "paused-owner", "waiting-ttl"] as const)[random.weighted([8, 1, 1])] ?? null;
}

/** The trials measure time, so they need the default limits, a local network, and clocks that are close. */
export function likeProduction(drawn: SimOptions): SimOptions {
  const { network, kinds } = drawn;
  const farMs = network.farMs.map((row) => row.map((ms) => Math.min(ms, network.nearMs)));
  return {
    ...drawn,
    requestTimeoutMs: TRIAL_TIMEOUT_MS,
    skewMs: drawn.skewMs % 50,
    network: { ...network, farMs, turnMs: Math.min(network.turnMs, 1) },
    ...(kinds && { kinds: { ...kinds, receipts: RECEIPT_LIMITS } }),
  };
}
