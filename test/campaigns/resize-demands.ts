/** The requirements for a cluster that grows and shrinks under load. */
import type { ResizeLoad } from "../support/harness/resize-load.ts";
import type { Phase } from "../support/harness/resize-phase.ts";

const REFUSED_MAX = 0.001;
const SHARE_OFF_MAX = 0.1;
/** Multiples of the baseline's p99: the goal for six nodes that share two cores, and the project's goal. */
export const SLOWDOWN_GOALS = [10, 3] as const;
const SERVING_MAX_S = 120;
/** With more CPU steal than this, the baseline is so slow that any rebalance would pass. */
const CALM_STOLEN_PERCENT_MAX = 2;
const SHOWN = 10;

export interface Demand {
  readonly what: string;
  readonly found: string;
  readonly isMet: boolean;
  /** Descriptions of the first few faults. */
  readonly faults: readonly string[];
}

export interface Found {
  readonly load: ResizeLoad;
  readonly units: number;
  /** Shards with fewer owners than the replication factor. */
  readonly shardsShort: number;
  /** Rows that are missing at an owner, differ between owners, or are stored at another node. */
  readonly misplaced: readonly string[];
  /** The largest relative deviation of a node's key count from its share. */
  readonly mostOff: number;
  /** Processes that exited with an error. */
  readonly ended: readonly string[];
}

export function demandsOf(found: Found): readonly Demand[] {
  const { load, units: shards, shardsShort, misplaced, mostOff, ended } = found;
  return [
    none("lost writes", load.lost),
    none("stale strict reads", load.stale),
    {
      what: "under-replicated shards",
      found: `${shardsShort} of ${shards}`,
      isMet: shardsShort === 0,
      faults: [],
    },
    none("missing or misplaced rows", misplaced),
    {
      what: "deviation of a node's keys from its share, at most 10 %",
      found: percent(mostOff, 1),
      isMet: mostOff <= SHARE_OFF_MAX,
      faults: [],
    },
    none("processes that exited with an error", ended),
  ];
}

/** Like the slowdown, this depends on the machine's speed: it is a goal of `npm run campaign -- resize --goals`. */
export function refusalsOf(load: ResizeLoad): Demand {
  const asked = load.phases.reduce((sum, phase) => sum + phase.asked, 0);
  const refused = load.phases.reduce((sum, phase) => sum + phase.refused, 0);
  return {
    what: "refused requests, fewer than 0.1 %",
    found: `${refused} of ${asked}, ${percent(refused / asked, 3)}`,
    isMet: refused < asked * REFUSED_MAX || refused === 0,
    faults: load.refusals.slice(0, SHOWN),
  };
}

/** `seconds`: from the order to join until every shard has moved. The cleanup of orphaned rows has no goal. */
export function servingOf(seconds: number): Demand {
  return {
    what: `time until the new nodes serve, at most ${SERVING_MAX_S} s`,
    found: `${seconds.toFixed(1)} s`,
    isMet: seconds <= SERVING_MAX_S,
    faults: [],
  };
}

/** Compares get latency in a phase of the rebalance with the baseline. */
export function slowdownOf(
  calm: Pick<Phase, "p99" | "stolenPercent">,
  { name, p99 }: Pick<Phase, "name" | "p99">,
  timesMax: number,
): Demand {
  const times = p99 / calm.p99;
  const isFair = calm.stolenPercent <= CALM_STOLEN_PERCENT_MAX;
  return {
    what: `p99 of gets while ${name}, at most ${timesMax} times the baseline`,
    found: `${times.toFixed(1)} times (${p99.toFixed(1)} ms against ${calm.p99.toFixed(1)} ms)`,
    isMet: isFair && times <= timesMax,
    faults: isFair
      ? []
      : ["the host was busy during the baseline, so the result is invalid: run it again"],
  };
}

function none(what: string, faults: readonly string[]): Demand {
  return {
    what,
    found: String(faults.length),
    isMet: faults.length === 0,
    faults: faults.slice(0, SHOWN),
  };
}

function percent(share: number, digits: number): string {
  return `${(100 * share).toFixed(digits)} %`;
}
