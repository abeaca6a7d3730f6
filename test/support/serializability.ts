/**
 * Checks that a history over several atomic keys is strictly serializable: one order of all transactions, reads of
 * several keys and single-key operations respects real time and explains every result. A transaction is one step of
 * that order, so this includes its atomicity.
 */
import {
  afterExpiry,
  type Condition,
  describeCall,
  describeState,
  holds,
  INITIAL,
  type KeyRequest,
  type KeyResult,
  mayBeSeen,
  type State,
  stateAfter,
} from "./linearizability.ts";
import { findOrder, type Model, type Verdict } from "./order-search.ts";

/** A check without a condition stands for one whose condition always holds. */
export type PartRequest = KeyRequest | { readonly op: "check"; readonly condition?: Condition };

/** What an operation asks of one key. */
export interface Part {
  readonly key: string;
  readonly request: PartRequest;
}

export type Outcome =
  /** Omit the revision if it is unknown. */
  | { readonly status: "committed"; readonly revision?: number }
  /** The part at `index` failed, and none took effect. */
  | { readonly status: "refused"; readonly index: number; readonly result: KeyResult }
  /** Of a read of several keys, or of a single-key operation: one for each part. */
  | { readonly status: "results"; readonly results: readonly KeyResult[] };

/** One operation with all its retries. Leave out those that certainly had no effect. */
export interface MultiKeyOperation {
  /** REQUIRES: each key at most once. */
  readonly parts: readonly Part[];
  readonly began: number;
  /** Ignored without an outcome. */
  readonly ended: number;
  /** Null if unknown: all parts took effect together, once, at any time after it began, or none did. */
  readonly outcome: Outcome | null;
  /** Names the operation in the report of a history that has no valid order. */
  readonly label?: string;
}

/** A part, and the result that it must have wherever its operation stands in the order. */
interface Step extends Part {
  readonly at: number;
  readonly result: KeyResult;
}

interface Planned extends MultiKeyOperation {
  readonly steps: readonly Step[];
}

/**
 * REQUIRES: the keys were absent at first, and the history has all their writes.
 * @param ordersAllWrites tries only the orders in which the writes of different keys follow their revisions too. These
 * are times, so that usually holds, and it makes the search much shorter. Only a positive verdict then counts.
 */
export function checkSerializable(
  history: readonly MultiKeyOperation[],
  stepsMax?: number,
  ordersAllWrites = false,
): Verdict {
  const keys = [...new Set(history.flatMap(({ parts }) => parts.map(({ key }) => key)))];
  const planned = history.map((operation) => ({ ...operation, steps: stepsOf(operation, keys) }));
  const model = modelOf(keys);
  // A further key, which every write changes.
  const revisionsOf = (operation: Planned) => [
    ...model.revisionsOf(operation),
    ...writtenRevisions(operation).map((revision) => [keys.length, revision] as const),
  ];
  return findOrder(ordersAllWrites ? { ...model, revisionsOf } : model, planned, stepsMax);
}

/** A touch may show the revision of an earlier write. */
function writtenRevisions({ steps }: Planned): number[] {
  return steps.flatMap(({ request: { op }, result: { status, revision } }) =>
    status !== "ok" || revision === undefined || op === "get" || op === "touch" ? [] : [revision],
  );
}

function stepsOf({ parts, outcome }: MultiKeyOperation, keys: readonly string[]): Step[] {
  return parts.flatMap((part, index) => {
    const result = resultOf(part, index, outcome ?? { status: "committed" });
    return result === undefined ? [] : [{ ...part, at: keys.indexOf(part.key), result }];
  });
}

/** Undefined if the outcome says nothing about the part. */
function resultOf({ request }: Part, index: number, outcome: Outcome): KeyResult | undefined {
  if (outcome.status === "results") return outcome.results[index];
  if (outcome.status === "refused") return index === outcome.index ? outcome.result : undefined;
  const { revision } = outcome;
  return revision === undefined || request.op === "check"
    ? { status: "ok" }
    : { status: "ok", revision };
}

function modelOf(keys: readonly string[]): Model<readonly State[], Planned> {
  return {
    property: "strictly serializable",
    initial: keys.map(() => INITIAL),
    isAnswered: ({ outcome }) => outcome !== null,
    writeOf: ({ parts }) =>
      parts.every(({ request }) => request.op === "get") ? null : JSON.stringify(parts),
    revisionsOf: ({ steps }) =>
      steps.flatMap(({ at, result: { revision } }) =>
        revision === undefined ? [] : [[at, revision] as const],
      ),
    after,
    expiries: (states, byMs) =>
      states.flatMap((state, at) => {
        const next = afterExpiry(state, byMs);
        return next === null ? [] : [[`${keys[at]} expires`, states.with(at, next)] as const];
      }),
    describe,
    describeState: (states) =>
      states.map((state, at) => `${keys[at]} is then ${describeState(state)}.`).join("\n"),
  };
}

function after(before: readonly State[], { steps, began }: Planned): readonly State[] | null {
  let states = before;
  for (const { at, request, result } of steps) {
    const state = states[at] as State;
    if (request.op === "check") {
      const status = holds(state, request.condition) ? "ok" : "refused";
      if (status !== result.status || !mayBeSeen(state, began)) return null;
      continue;
    }
    const next = stateAfter(state, { request, result, began });
    if (next === null) return null;
    if (next !== state) states = states.with(at, next);
  }
  return states;
}

function describe({ label, steps, began, ended, outcome }: Planned): string {
  const span = `[${began}, ${outcome === null ? "..." : ended}]`;
  const calls = steps.map(
    ({ key, request, result }) =>
      `${key} ${describeCall(request, outcome === null ? null : result)}`,
  );
  return `${span} ${label === undefined ? "" : `${label}: `}${calls.join("; ")}`;
}
