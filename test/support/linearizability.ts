/**
 * Checks that the history of one atomic key is linearizable (Herlihy and Wing 1990) and that its revisions rise.
 *
 * It searches the orders that real time allows (Wing and Gong 1993). Revisions fix the order of most operations, and an
 * unanswered write is tried only where the answered ones cannot go on. So a correct history takes about linear time.
 */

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
export type Condition = "absent" | "present" | { readonly revision: number };

export type KeyRequest =
  | { readonly op: "get" }
  | ({ readonly condition?: Condition } & (
      | { readonly op: "put"; readonly value: string; readonly lifetime?: Lifetime }
      | { readonly op: "delete" | "take" }
      | { readonly op: "touch"; readonly lifetime?: Lifetime }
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
  /** Names the operation in a counterexample. */
  readonly label?: string;
}

/** `undecided`: the search reached its limit. A test must fail on that too. */
export type Verdict =
  | { readonly status: "linearizable" }
  | { readonly status: "violated" | "undecided"; readonly explanation: string };

/** The limit on search steps since the longest order last grew: some seconds, and some hundred MB. */
const STEPS_MAX = 1_000_000;
/** The first searches allow only so many changes in a row that no client was told of. */
const UNSEEN_IN_A_ROW = [2, 3, 5];
/** How much of the longest order a counterexample shows. */
const SHOWN_MAX = 8;

interface State {
  readonly value: string | null;
  /** The highest revision shown so far. */
  readonly revision: number;
  /** The key has changed since, to a revision that no result has shown yet. */
  readonly isAhead: boolean;
  readonly lifetime: Lifetime | undefined;
  /** The last write was not applied before this. */
  readonly written: number;
  /** The earliest time at which a write can find the key absent. Later than `written` only after an expiry. */
  readonly vacated: number;
}

const INITIAL: State = {
  value: null,
  revision: 0,
  isAhead: false,
  lifetime: undefined,
  written: -Infinity,
  vacated: -Infinity,
};

interface Answered extends KeyOperation {
  readonly result: KeyResult;
  readonly index: number;
}

/** The beginning of an order. */
interface Prefix {
  readonly state: State;
  /** The answered operations that real time allows next. */
  readonly open: readonly Answered[];
  /** Answered operations from this index on began after an open one ended. */
  readonly next: number;
  /** The earliest end of an open operation. */
  readonly deadline: number;
  /** One bit for each unanswered operation in the order. */
  readonly used: bigint;
  readonly last: KeyOperation | "expiry" | null;
  readonly before: Prefix | null;
}

/** REQUIRES: the key was absent at first, and the history has all its writes. */
export function checkLinearizable(history: readonly KeyOperation[], stepsMax = STEPS_MAX): Verdict {
  // In a dead end the full search tries every subset of the unanswered writes. Most valid orders need few in a row.
  for (const unseenMax of UNSEEN_IN_A_ROW) {
    const verdict = new Search(history, unseenMax).run(stepsMax / 10);
    if (verdict.status === "linearizable") return verdict;
  }
  return new Search(history, Infinity).run(stepsMax);
}

class Search {
  readonly #answered: readonly Answered[];
  /** The lowest revision among the answered operations from each index on. */
  readonly #lowestFrom: number[];
  /** Unanswered writes with equal requests, earliest first. Only the first unused one of a group needs a try. */
  readonly #groups: readonly (readonly { operation: KeyOperation; bit: bigint }[])[];
  /** Queues by the number of answered operations ordered. A prefix is queued once for each kind of step. */
  readonly #agenda: { items: { prefix: Prefix; isStuck: boolean }[]; at: number }[] = [];
  readonly #visited = new Map<string, bigint[]>();
  readonly #unseenMax: number;
  #steps = 0;

  constructor(history: readonly KeyOperation[], unseenMax: number) {
    this.#unseenMax = unseenMax;
    const sorted = history.toSorted((a, b) => a.began - b.began);
    this.#answered = sorted
      .flatMap(({ result, ...rest }) => (result === null ? [] : [{ ...rest, result }]))
      .map((operation, index) => ({ ...operation, index }));
    this.#lowestFrom = new Array(this.#answered.length + 1).fill(Infinity);
    for (const { index, result } of this.#answered.toReversed()) {
      const later = this.#lowestFrom[index + 1] ?? Infinity;
      this.#lowestFrom[index] = Math.min(later, result.revision ?? Infinity);
    }
    const unanswered = sorted
      .filter(({ result, request }) => result === null && request.op !== "get")
      .map((operation, index) => ({ operation, bit: 1n << BigInt(index) }));
    this.#groups = [
      ...Map.groupBy(unanswered, ({ operation }) => JSON.stringify(operation.request)).values(),
    ];
  }

  run(stepsMax: number): Verdict {
    let longest: Prefix = {
      state: INITIAL,
      ...this.#admit([], 0),
      used: 0n,
      last: null,
      before: null,
    };
    this.#offer(longest);
    for (let queue = this.#agenda.at(-1); queue !== undefined; queue = this.#agenda.at(-1)) {
      const item = queue.items[queue.at++];
      if (item === undefined) {
        this.#agenda.pop();
        continue;
      }
      const { prefix, isStuck } = item;
      if (prefix.open.length === 0) return { status: "linearizable" };
      if (lengthOf(prefix) > lengthOf(longest)) {
        longest = prefix;
        this.#steps = 0;
      }
      if (this.#steps > stepsMax) {
        const explanation = `The search gave up after ${stepsMax} steps. ${this.#explain(longest)}`;
        return { status: "undecided", explanation };
      }
      if (isStuck) this.#tryUnseen(prefix);
      else if (!this.#tryAnswered(prefix)) queue.items.push({ prefix, isStuck: true });
    }
    return { status: "violated", explanation: `Not linearizable. ${this.#explain(longest)}` };
  }

  #admit(left: Answered[], from: number): Pick<Prefix, "open" | "next" | "deadline"> {
    let deadline = left.reduce((least, { ended }) => Math.min(least, ended), Infinity);
    let next = from;
    for (let one = this.#answered[next]; one !== undefined; one = this.#answered[++next]) {
      if (one.began > deadline) break;
      left.push(one);
      deadline = Math.min(deadline, one.ended);
    }
    return { open: left, next, deadline };
  }

  /** Queues a prefix, unless another has reached the same point with a subset of its unanswered operations. */
  #offer(prefix: Prefix): void {
    this.#steps++;
    const { state, used } = prefix;
    const name = JSON.stringify([prefix.next, prefix.open.map(({ index }) => index), state]);
    const others = this.#visited.get(name) ?? [];
    if (others.some((other) => (other & ~used) === 0n)) return;
    this.#visited.set(name, [...others, used]);
    while (this.#agenda.length <= lengthOf(prefix)) this.#agenda.push({ items: [], at: 0 });
    this.#agenda[lengthOf(prefix)]?.items.push({ prefix, isStuck: false });
  }

  /** @returns true if a read fits as it is. It can then go first in any order, so no other step needs a try. */
  #tryAnswered(prefix: Prefix): boolean {
    const lowest = prefix.open.reduce(
      (least, { result }) => Math.min(least, result.revision ?? Infinity),
      this.#lowestFrom[prefix.next] ?? Infinity,
    );
    const fitting = prefix.open.flatMap((operation) => {
      if ((operation.result.revision ?? lowest) > lowest) return [];
      const state = stateAfter(prefix.state, operation);
      return state === null ? [] : [{ operation, state }];
    });
    const read = fitting.find(({ state }) => state === prefix.state);
    for (const { operation, state } of read === undefined ? fitting : [read]) {
      const left = prefix.open.filter((other) => other !== operation);
      const rest = this.#admit(left, prefix.next);
      this.#offer({ state, ...rest, used: prefix.used, last: operation, before: prefix });
    }
    return read !== undefined;
  }

  /** Tries the changes that no client was told of: an expiry, and each unanswered write. */
  #tryUnseen(prefix: Prefix): void {
    if (unseenAtEnd(prefix) >= this.#unseenMax) return;
    const { state, deadline, used } = prefix;
    if (state.lifetime !== undefined && state.lifetime.earliest <= deadline) {
      this.#offer({
        ...prefix,
        state: expired(state, state.lifetime),
        last: "expiry",
        before: prefix,
      });
    }
    for (const group of this.#groups) {
      const first = group.find(({ bit }) => (used & bit) === 0n);
      if (first === undefined || first.operation.began > deadline) continue;
      const after = stateAfter(state, first.operation);
      if (after === null || after === state) continue;
      const last = first.operation;
      this.#offer({ ...prefix, state: after, used: used | first.bit, last, before: prefix });
    }
  }

  #explain(longest: Prefix): string {
    const order: string[] = [];
    for (let at: Prefix | null = longest; at?.last && order.length < SHOWN_MAX; at = at.before) {
      order.unshift(at.last === "expiry" ? "the value expires" : describe(at.last));
    }
    const { value, revision, isAhead } = longest.state;
    const spare = this.#groups
      .flat()
      .filter(({ operation, bit }) => !(longest.used & bit) && operation.began <= longest.deadline)
      .slice(-SHOWN_MAX);
    const lower = this.#answered
      .slice(longest.next)
      .find(({ result }) => result.revision === this.#lowestFrom[longest.next]);
    const section = (title: string, lines: readonly string[]) =>
      lines.length === 0 ? [] : [title, ...lines.map((line) => `  ${line}`)];
    return [
      `The longest valid order has ${lengthOf(longest)} of ${this.#answered.length} answered operations.`,
      ...section("It ends with:", order),
      `The key is then ${value === null ? "absent" : JSON.stringify(value)}, ${isAhead ? "after" : "at"} revision ${revision}.`,
      ...section("One of these must come next, and none can:", longest.open.map(describe)),
      ...section("The lowest revision that began later:", lower ? [describe(lower)] : []),
      ...section(
        "Unanswered writes that do not help:",
        spare.map(({ operation }) => describe(operation)),
      ),
    ].join("\n");
  }
}

function unseenAtEnd(prefix: Prefix): number {
  const { before } = prefix;
  return before === null || lengthOf(before) < lengthOf(prefix) ? 0 : 1 + unseenAtEnd(before);
}

function lengthOf(prefix: Prefix): number {
  return prefix.next - prefix.open.length;
}

function expired(state: State, { earliest }: Lifetime): State {
  const vacated = Math.max(state.written, earliest);
  return { ...state, value: null, isAhead: true, lifetime: undefined, vacated };
}

/** The lifetime of a value that was not written before `written`. */
function startedAt(written: number, lifetime: Lifetime | undefined): Lifetime | undefined {
  if (lifetime?.shortest === undefined) return lifetime;
  return { ...lifetime, earliest: Math.max(lifetime.earliest, written + lifetime.shortest) };
}

/** Null if the operation cannot have had its result in this state. The same object if it changes and reveals nothing. */
function stateAfter(state: State, { request, result, began }: KeyOperation): State | null {
  if (state.lifetime !== undefined && began > state.lifetime.latest) return null;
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
    lifetime,
    written,
    vacated: written,
  });
  switch (request.op) {
    case "put":
      return { status: "ok", state: changed(request.value, startedAt(written, request.lifetime)) };
    case "delete":
      return { status: "ok", state: changed(null) };
    case "get":
      return value === null ? { status: "absent", state } : { status: "ok", value, state };
    case "take":
      if (value === null) return { status: "absent", state };
      return { status: "ok", value, state: changed(null) };
    case "touch":
      if (value === null) return { status: "absent", state };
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

function holds(state: State, condition: Condition | undefined): boolean {
  if (condition === undefined) return true;
  if (condition === "absent") return state.value === null;
  if (state.value === null) return false;
  return condition === "present" || (!state.isAhead && state.revision === condition.revision);
}

function describe({ label, request, result, began, ended }: KeyOperation): string {
  const fields = (rest: object) => (Object.keys(rest).length > 0 ? ` ${JSON.stringify(rest)}` : "");
  const { op, ...asked } = request;
  const { status, ...told } = result ?? { status: "no answer" };
  const span = `[${began}, ${result === null ? "..." : ended}]`;
  return `${span} ${label === undefined ? "" : `${label}: `}${op}${fields(asked)} -> ${status}${fields(told)}`;
}
