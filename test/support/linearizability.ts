/** Checks that the history of one atomic key is linearizable (Herlihy and Wing 1990) and that its revisions rise. */
import { findOrder, type Model, type Verdict } from "./order-search.ts";

/** When a value expires, on the history's clock: not before `earliest`, and no request that begins after `latest` sees it. */
export interface Lifetime {
  readonly earliest: number;
  readonly latest: number;
  /**
   * The least time from the moment that the write is applied to the expiry. A write is applied after the previous write,
   * and after an expiry that it depends on. A get gives no such bound: it may miss a write that only a minority has.
   */
  readonly shortest?: number;
}

/** REQUIRES: a revision here was shown by a result in the history before the operation began. */
export type Condition =
  "absent" | "present" | { readonly revision: number; readonly ignoresTouches?: boolean };

export type KeyRequest =
  | { readonly op: "get" }
  | ({ readonly condition?: Condition } & (
      | {
          readonly op: "put";
          readonly value: string;
          readonly lifetime?: Lifetime;
          /** Its own lifetime applies only if it creates the key. */
          readonly keepsTtl?: boolean;
          /** For a history that begins with a touched value: the revision that it was written with. */
          readonly valueRevision?: number;
        }
      | { readonly op: "delete" | "take" }
      | {
          readonly op: "touch";
          readonly lifetime?: Lifetime;
          /** It has a threshold above every lifetime, so it leaves alone exactly the values that never expire. */
          readonly hasThreshold?: boolean;
        }
      | {
          readonly op: "add";
          readonly by: number;
          readonly min?: number;
          readonly max?: number;
          /** Applies only if the add creates the key. */
          readonly lifetime?: Lifetime;
        }
    ));

export interface KeyResult {
  /** `absent`: a get, touch or take found no value. `refused`: the condition failed. */
  readonly status: "ok" | "absent" | "refused" | "out-of-range" | "not-a-number";
  /** What a get or take read, the sum of an add, or the number that `out-of-range` reported. */
  readonly value?: string;
  /** The revision that a change made, or that of the value which a get or refusal saw. Omit it if unknown. */
  readonly revision?: number;
}

/** One operation with all its retries. Leave out those that certainly had no effect. */
export interface KeyOperation {
  readonly request: KeyRequest;
  /** When the first attempt was sent. */
  readonly began: number;
  /** When the result arrived. Ignored without one. */
  readonly ended: number;
  /** Null if the outcome is unknown: the operation took effect once, at any time after it began, or never. */
  readonly result: KeyResult | null;
  /** Names the operation in the report of a history that has no valid order. */
  readonly label?: string;
}

export interface State {
  readonly value: string | null;
  /** The highest revision shown so far. */
  readonly revision: number;
  /** The key has changed since, to a revision that no result has shown yet. */
  readonly isAhead: boolean;
  /** The highest revision shown before the last write that was no touch. All higher ones are of the present value. */
  readonly replaced: number;
  readonly lifetime: Lifetime | undefined;
  /** The last write was not applied before this. */
  readonly written: number;
  /** The earliest time at which a write can find the key absent. Later than `written` only after an expiry. */
  readonly vacated: number;
}

export const INITIAL: State = {
  value: null,
  revision: 0,
  isAhead: false,
  replaced: 0,
  lifetime: undefined,
  written: -Infinity,
  vacated: -Infinity,
};

const ONE_KEY: Model<State, KeyOperation> = {
  property: "linearizable",
  initial: INITIAL,
  isAnswered: ({ result }) => result !== null,
  writeOf: ({ request }) => (request.op === "get" ? null : JSON.stringify(request)),
  revisionsOf: ({ result }) => (result?.revision === undefined ? [] : [[0, result.revision]]),
  after: stateAfter,
  expiries: (state, byMs) => {
    const next = afterExpiry(state, byMs);
    return next === null ? [] : [["the value expires", next]];
  },
  describe,
  describeState: (state) => `The key is then ${describeState(state)}.`,
};

/** REQUIRES: the key was absent at first, and the history has all its writes. */
export function checkLinearizable(history: readonly KeyOperation[], stepsMax?: number): Verdict {
  return findOrder(ONE_KEY, history, stepsMax);
}

/** Null if the value cannot have expired by then. */
export function afterExpiry(state: State, byMs: number): State | null {
  if (state.lifetime === undefined || state.lifetime.earliest > byMs) return null;
  const vacated = Math.max(state.written, state.lifetime.earliest);
  return { ...state, value: null, isAhead: true, lifetime: undefined, vacated };
}

/** False if the value had expired before an operation that began then. */
export function mayBeSeen({ lifetime }: State, began: number): boolean {
  return lifetime === undefined || began <= lifetime.latest;
}

/** The lifetime of a value that was not written before `written`. */
function startedAt(written: number, lifetime: Lifetime | undefined): Lifetime | undefined {
  if (lifetime?.shortest === undefined) return lifetime;
  return { ...lifetime, earliest: Math.max(lifetime.earliest, written + lifetime.shortest) };
}

/** Null if the operation cannot have had its result in this state. The same object if it changes and reveals nothing. */
export function stateAfter(
  state: State,
  { request, result, began }: Omit<KeyOperation, "ended">,
): State | null {
  if (!mayBeSeen(state, began)) return null;
  const due = execute(state, request, began);
  if (result === null) return due.state;
  // A touch or take of an absent key may report that, whatever its condition.
  const needsValue = request.op === "touch" || request.op === "take";
  if (needsValue && state.value === null && result.status === "absent") return state;
  if (result.status !== due.status) return null;
  if (result.value !== undefined && result.value !== due.value) return null;
  const { revision } = result;
  if (revision === undefined) return due.state;
  if (!due.state.isAhead) return revision === state.revision ? due.state : null;
  return revision > state.revision ? { ...due.state, revision, isAhead: false } : null;
}

/** The sequential specification. */
function execute(
  state: State,
  request: KeyRequest,
  began: number,
): KeyResult & { readonly state: State } {
  const { value, revision } = state;
  const condition = request.op === "get" ? undefined : request.condition;
  if (!holds(state, condition)) return { status: "refused", state };
  const needsAbsence = request.op === "add" || condition === "absent";
  const written = Math.max(began, needsAbsence ? state.vacated : state.written);
  const changed = (to: string | null, lifetime?: Lifetime): State => ({
    value: to,
    revision,
    isAhead: true,
    replaced: request.op === "touch" ? state.replaced : revision,
    lifetime,
    written,
    vacated: written,
  });
  switch (request.op) {
    case "put": {
      const keeps = request.keepsTtl === true && value !== null;
      const next = changed(
        request.value,
        keeps ? state.lifetime : startedAt(written, request.lifetime),
      );
      const { valueRevision } = request;
      return {
        status: "ok",
        state: valueRevision ? { ...next, replaced: valueRevision - 1 } : next,
      };
    }
    case "delete":
      return { status: "ok", state: changed(null) };
    case "get":
      return value === null ? { status: "absent", state } : { status: "ok", value, state };
    case "take":
      if (value === null) return { status: "absent", state };
      return { status: "ok", value, state: changed(null) };
    case "touch":
      if (value === null) return { status: "absent", state };
      if (request.hasThreshold && (state.lifetime?.earliest ?? Infinity) === Infinity)
        return { status: "ok", state };
      return { status: "ok", state: changed(value, startedAt(written, request.lifetime)) };
    case "add": {
      const sum = Number(value ?? 0) + request.by;
      if (!/^-?\d+$/.test(value ?? "0") || !Number.isSafeInteger(sum)) {
        return { status: "not-a-number", state };
      }
      if (sum < (request.min ?? -Infinity) || sum > (request.max ?? Infinity)) {
        return { status: "out-of-range", value: value ?? "0", state };
      }
      const lifetime = value === null ? startedAt(written, request.lifetime) : state.lifetime;
      return { status: "ok", value: String(sum), state: changed(String(sum), lifetime) };
    }
  }
}

export function holds(state: State, condition: Condition | undefined): boolean {
  if (condition === undefined) return true;
  if (condition === "absent") return state.value === null;
  if (state.value === null) return false;
  if (condition === "present") return true;
  const { revision, ignoresTouches } = condition;
  if (!ignoresTouches) return !state.isAhead && state.revision === revision;
  return state.replaced < revision && (state.isAhead || revision <= state.revision);
}

export function describeState({ value, revision, isAhead }: State): string {
  const shown = value === null ? "absent" : JSON.stringify(value);
  return `${shown}, ${isAhead ? "after" : "at"} revision ${revision}`;
}

export function describeCall(request: { readonly op: string }, result: KeyResult | null): string {
  const fields = (rest: object) => (Object.keys(rest).length > 0 ? ` ${JSON.stringify(rest)}` : "");
  const { op, ...asked } = request;
  const { status, ...told } = result ?? { status: "no answer" };
  return `${op}${fields(asked)} -> ${status}${fields(told)}`;
}

function describe({ label, request, result, began, ended }: KeyOperation): string {
  const span = `[${began}, ${result === null ? "..." : ended}]`;
  return `${span} ${label === undefined ? "" : `${label}: `}${describeCall(request, result)}`;
}
