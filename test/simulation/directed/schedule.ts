/**
 * A directed schedule: a fixed order of events, played by real nodes, in which only one rule prevents harm.
 */
import { CALM } from "../draw-ring.ts";
import type { SimOptions } from "../options.ts";
import type { Stage } from "./stage.ts";

/** Node indexes. Z has the lowest id, so it is the voter that drives each rebalance round. */
export const [Z, A, B, C, D] = [0, 1, 2, 3, 4] as const;

export interface Schedule {
  readonly name: string;
  /** The initial owners of all shards. Null keeps the cluster's own placement. */
  readonly owners: readonly number[] | null;
  /** Overrides the default of five nodes, each in its own region. */
  readonly world?: Partial<SimOptions>;
  /** Gives a faulty node the opportunity to do harm. It asserts nothing itself; the checkers do. */
  readonly play: (stage: Stage) => Promise<void>;
}

/** No operator acts at random. */
export const RING = { targetMs: 0, targets: [], roundShardsMax: 16, awayMs: 2_000, stepCuts: 0 };

/** No client acts at random. */
export const WORKLOAD: SimOptions["workload"] = {
  operations: 0,
  keys: 1,
  burst: 1,
  clients: 1,
  sessions: false,
  mix: [],
  races: 0,
  largeValues: 0,
  valuesInFiles: 0,
  expiring: 0,
  deletedTwice: 0,
};

export const NETWORK: SimOptions["network"] = {
  loseRequest: 0,
  loseResponse: 0,
  duplicate: 0,
  nearMs: 1,
  farMs: [],
  jitter: 1,
  slowOneIn: 0,
  turnMs: 0,
};

/** A world with one key and no random faults. The seed decides delays and the nodes' own random choices. */
export function worldOf({ world = {} }: Schedule, seed: number): SimOptions {
  const { nodes = 5 } = world;
  return {
    seed,
    nodes,
    gateways: 0,
    regions: nodes,
    copies: 1,
    partitions: 16,
    cacheBytes: 1_048_576,
    durability: "power",
    diskBytes: 0,
    skewMs: 0,
    driftPpm: 0,
    gossipIntervalMs: 1_500,
    requestTimeoutMs: 1_000,
    antiEntropyIntervalMs: 5_000,
    safetyMs: 0,
    scrubIntervalMs: 0,
    hintAgeMs: 0,
    reaping: null,
    namespace: null,
    ring: { ...RING, founders: nodes },
    network: NETWORK,
    faults: CALM,
    workload: WORKLOAD,
    ...world,
  };
}
