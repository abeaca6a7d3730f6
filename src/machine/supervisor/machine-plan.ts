/** Decides which members a supervisor runs, from its options and from what its directory holds. Pure. */
import type { MachineRecord } from "../../offline/machine-directory.ts";

export interface MachineFacts {
  readonly wanted: number | "all";
  /** What `all` would mean today. */
  readonly all: number;
  /** From `--machine`. */
  readonly label: string | undefined;
  /** For a machine that has no label yet. */
  readonly randomLabel: string;
  readonly stored: MachineRecord | null;
  /** The indexes of the members that have a directory, in order. Member 0 always counts as one of them. */
  readonly present: readonly number[];
}

export interface MachinePlan {
  /** To be stored once the cluster has accepted the machine. */
  readonly record: MachineRecord;
  /** Every index is below this. */
  readonly count: number;
  /** These members start at once. */
  readonly present: readonly number[];
  /** These are created once the cluster has accepted the machine. */
  readonly missing: readonly number[];
  /** Whether the cluster must first be found to understand stripes. */
  readonly needsVerdict: boolean;
  /** The label was neither given nor ever accepted, so one that the layout has for the members replaces it. */
  readonly isLabelTentative: boolean;
}

export function planMachine(facts: MachineFacts): MachinePlan {
  const { wanted, stored, present } = facts;
  // A limit or an affinity that changes must not start a rebalance.
  const cores = wanted === "all" ? (stored?.all ?? facts.all) : wanted;
  const indexes = Array.from({ length: cores }, (_, index) => index);
  const missing = indexes.filter((index) => !present.includes(index));
  // A member that may have ordered its leave finishes it, even if it is wanted again. A new one then takes its place.
  const leaving = present.filter((index) => index >= cores || stored?.leaving?.includes(index));
  const isNew = (stored?.cores ?? 0) === 0;
  return {
    record: {
      label: facts.label ?? stored?.label ?? facts.randomLabel,
      cores,
      ...(wanted === "all" && { all: cores }),
      ...(leaving.length > 0 && { leaving }),
    },
    count: Math.max(cores, ...present.map((index) => index + 1)),
    present,
    missing,
    needsVerdict: missing.length > 0 || isNew,
    isLabelTentative: isNew && facts.label === undefined,
  };
}
