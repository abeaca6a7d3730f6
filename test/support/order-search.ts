/**
 * Searches for one order of a history's operations that respects real time and explains every result (Wing and Gong
 * 1993). Revisions fix the order of most operations, and an unanswered write is tried only where the answered ones
 * cannot go on. So a correct history takes about linear time.
 */

export interface Timed {
  readonly began: number;
  /** Ignored unless the operation was answered. */
  readonly ended: number;
}

/** The sequential specification. Its states are compared as JSON. */
export interface Model<State, Operation extends Timed> {
  /** What a history with such an order is called. */
  readonly property: string;
  readonly initial: State;
  isAnswered(operation: Operation): boolean;
  /** Equal for unanswered operations that have the same effect. Null if it cannot have any. */
  writeOf(operation: Operation): string | null;
  /** The revisions that its result shows. Keys are numbered from 0. */
  revisionsOf(operation: Operation): readonly (readonly [key: number, revision: number])[];
  /** Null if the operation cannot have had its result in this state. The same object if it changes and reveals nothing. */
  after(state: State, operation: Operation): State | null;
  /** One for each value that can have expired by then. */
  expiries(state: State, byMs: number): readonly (readonly [text: string, state: State])[];
  describe(operation: Operation): string;
  describeState(state: State): string;
}

/** `undecided`: the search reached its limit. A test must fail on that too. */
export type Verdict =
  | { readonly status: "linearizable" }
  | { readonly status: "violated" | "undecided"; readonly explanation: string };

/** The limit on search steps since the longest order last grew: some seconds, and some hundred MB. */
const STEPS_MAX = 1_000_000;
/** The first searches allow only so many changes in a row that no client was told of. */
const UNSEEN_IN_A_ROW = [2, 3, 5];
/** How much of the longest valid order the report of a failed search shows. */
const SHOWN_MAX = 8;

interface Answered<Operation> extends Timed {
  readonly operation: Operation;
  readonly index: number;
  readonly revisions: readonly (readonly [key: number, revision: number])[];
}

/** The beginning of an order. */
interface Prefix<State, Operation> {
  readonly state: State;
  /** The answered operations that real time allows next. */
  readonly open: readonly Answered<Operation>[];
  /** Answered operations from this index on began after an open one ended. */
  readonly next: number;
  /** The earliest end of an open operation. */
  readonly deadline: number;
  /** One bit for each unanswered operation in the order. */
  readonly used: bigint;
  /** A text stands for an expiry. */
  readonly last: Operation | string | null;
  readonly before: Prefix<State, Operation> | null;
}

export function findOrder<State, Operation extends Timed>(
  model: Model<State, Operation>,
  history: readonly Operation[],
  stepsMax = STEPS_MAX,
): Verdict {
  // In a dead end the full search tries every subset of the unanswered writes. Most valid orders need few in a row.
  for (const unseenMax of UNSEEN_IN_A_ROW) {
    const verdict = new Search(model, history, unseenMax).run(stepsMax / 10);
    if (verdict.status === "linearizable") return verdict;
  }
  return new Search(model, history, Infinity).run(stepsMax);
}

class Search<State, Operation extends Timed> {
  readonly #model: Model<State, Operation>;
  readonly #answered: readonly Answered<Operation>[];
  /** For each index and key: the lowest revision among the answered operations from that index on. */
  readonly #lowestFrom: (readonly number[])[];
  /** Unanswered writes with equal requests, earliest first. Only the first unused one of a group needs a try. */
  readonly #groups: readonly (readonly { operation: Operation; bit: bigint }[])[];
  /** Queues by the number of answered operations ordered. A prefix is queued once for each kind of step. */
  readonly #agenda: {
    items: { prefix: Prefix<State, Operation>; isStuck: boolean }[];
    at: number;
  }[] = [];
  readonly #visited = new Map<string, bigint[]>();
  readonly #unseenMax: number;
  #steps = 0;

  constructor(model: Model<State, Operation>, history: readonly Operation[], unseenMax: number) {
    this.#model = model;
    this.#unseenMax = unseenMax;
    const sorted = history.toSorted((a, b) => a.began - b.began);
    this.#answered = sorted
      .filter((operation) => model.isAnswered(operation))
      .map((operation, index) => {
        const { began, ended } = operation;
        return { operation, index, began, ended, revisions: model.revisionsOf(operation) };
      });
    this.#lowestFrom = new Array(this.#answered.length + 1).fill([]);
    for (const one of this.#answered.toReversed()) {
      this.#lowestFrom[one.index] = lowered(this.#lowestFrom[one.index + 1] ?? [], [one]);
    }
    const unanswered = sorted
      .filter((operation) => !model.isAnswered(operation) && model.writeOf(operation) !== null)
      .map((operation, index) => ({ operation, bit: 1n << BigInt(index) }));
    this.#groups = [
      ...Map.groupBy(unanswered, ({ operation }) => model.writeOf(operation)).values(),
    ];
  }

  run(stepsMax: number): Verdict {
    let longest: Prefix<State, Operation> = {
      state: this.#model.initial,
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
    const explanation = `Not ${this.#model.property}. ${this.#explain(longest)}`;
    return { status: "violated", explanation };
  }

  #admit(
    left: Answered<Operation>[],
    from: number,
  ): Pick<Prefix<State, Operation>, "open" | "next" | "deadline"> {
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
  #offer(prefix: Prefix<State, Operation>): void {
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
  #tryAnswered(prefix: Prefix<State, Operation>): boolean {
    const lowest = lowered(this.#lowestFrom[prefix.next] ?? [], prefix.open);
    const fitting = prefix.open.flatMap((one) => {
      if (one.revisions.some(([key, revision]) => revision > (lowest[key] ?? Infinity))) return [];
      const state = this.#model.after(prefix.state, one.operation);
      return state === null ? [] : [{ one, state }];
    });
    const read = fitting.find(({ state }) => state === prefix.state);
    for (const { one, state } of read === undefined ? fitting : [read]) {
      const left = prefix.open.filter((other) => other !== one);
      const rest = this.#admit(left, prefix.next);
      this.#offer({ state, ...rest, used: prefix.used, last: one.operation, before: prefix });
    }
    return read !== undefined;
  }

  /** Tries the changes that no client was told of: each expiry, and each unanswered write. */
  #tryUnseen(prefix: Prefix<State, Operation>): void {
    if (unseenAtEnd(prefix) >= this.#unseenMax) return;
    const { state, deadline, used } = prefix;
    for (const [last, after] of this.#model.expiries(state, deadline)) {
      this.#offer({ ...prefix, state: after, last, before: prefix });
    }
    for (const group of this.#groups) {
      const first = group.find(({ bit }) => (used & bit) === 0n);
      if (first === undefined || first.operation.began > deadline) continue;
      const after = this.#model.after(state, first.operation);
      if (after === null || after === state) continue;
      const last = first.operation;
      this.#offer({ ...prefix, state: after, used: used | first.bit, last, before: prefix });
    }
  }

  #explain(longest: Prefix<State, Operation>): string {
    const model = this.#model;
    const order: string[] = [];
    for (
      let at: typeof longest | null = longest;
      at?.last && order.length < SHOWN_MAX;
      at = at.before
    ) {
      order.unshift(typeof at.last === "string" ? at.last : model.describe(at.last));
    }
    const spare = this.#groups
      .flat()
      .filter(({ operation, bit }) => !(longest.used & bit) && operation.began <= longest.deadline)
      .slice(-SHOWN_MAX);
    const later = this.#answered.slice(longest.next);
    const lower = (this.#lowestFrom[longest.next] ?? []).flatMap(
      (lowest, key) =>
        later.find(({ revisions }) =>
          revisions.some((one) => one[0] === key && one[1] === lowest),
        ) ?? [],
    );
    const section = (title: string, lines: readonly string[]) =>
      lines.length === 0 ? [] : [title, ...lines.map((line) => `  ${line}`)];
    const described = (some: readonly { readonly operation: Operation }[]): string[] =>
      some.map(({ operation }) => model.describe(operation));
    return [
      `The longest valid order has ${lengthOf(longest)} of ${this.#answered.length} answered operations.`,
      ...section("It ends with:", order),
      model.describeState(longest.state),
      ...section("One of these must come next, and none can:", described(longest.open)),
      ...section("The lowest revision that began later:", described([...new Set(lower)])),
      ...section("Unanswered writes that do not help:", described(spare)),
    ].join("\n");
  }
}

/** By key: the lowest of these revisions and those of the operations. */
function lowered(revisions: readonly number[], operations: readonly Answered<unknown>[]): number[] {
  const lowest = revisions.slice();
  for (const one of operations) {
    for (const [key, revision] of one.revisions) {
      lowest[key] = Math.min(lowest[key] ?? Infinity, revision);
    }
  }
  return lowest;
}

function unseenAtEnd(prefix: Prefix<unknown, unknown>): number {
  const { before } = prefix;
  return before === null || lengthOf(before) < lengthOf(prefix) ? 0 : 1 + unseenAtEnd(before);
}

function lengthOf(prefix: Prefix<unknown, unknown>): number {
  return prefix.next - prefix.open.length;
}
