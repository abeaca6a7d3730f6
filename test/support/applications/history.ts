/**
 * What applications were told about plain keys: their calls, the order in which those began and ended, and the results.
 * It has no contexts, dots or nodes.
 */

/**
 * A value is a list of write ids. The last is that of the write which stored it, and the others are what that write
 * took over from the values that it read.
 */
export type Items = readonly number[];

/** `refused` is a failed condition, and `failed` any other error which says that nothing was stored. */
export type Outcome = "acknowledged" | "refused" | "failed" | "unknown";

interface Span {
  readonly key: string;
  /** The method, for messages. */
  readonly via: string;
  /** Positions in the one order of all starts and ends. */
  readonly start: number;
  readonly end: number;
}

export interface Write extends Span {
  /**
   * An `append` keeps the items of all values that it replaces, so it is an update or a conditional put. An update
   * starts when its function is called for the last time. A `put` is blind.
   */
  readonly kind: "append" | "put" | "delete";
  readonly id: number;
  readonly outcome: Outcome;
  /** The value has a TTL. */
  readonly expires?: boolean;
  /**
   * Conditional writes with the same number have the same condition. REQUIRES: it held before the first of them
   * started, and no other write of the key can take effect until the last has ended.
   */
  readonly race?: number;
}

/** A read that succeeded. What an update's function is given counts as one. */
export interface Read extends Span {
  readonly kind: "read";
  readonly values: readonly Items[];
  /** `one` is the value that the conflict policy chose. `final` shows all, after the replicas have converged. */
  readonly shows: "one" | "all" | "final";
}

export type Call = Write | Read;

export function describeCall(call: Call): string {
  const span = `${call.via}, ${call.start}..${call.end}`;
  if (call.kind === "read") return `read ${JSON.stringify(call.values)} (${span})`;
  return `${call.kind} ${call.id} (${span}, ${call.outcome})`;
}
