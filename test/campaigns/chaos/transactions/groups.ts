/** The two workloads: sets of keys with an invariant, and the transactions that keep it. */

/** A stored value. It names the transaction that wrote it, so no value occurs twice. */
export interface Value {
  readonly by?: string;
  readonly balance?: number;
  /** How many counted transfers the account has paid. */
  readonly paid?: number;
  /** Of a user: the key of its index entry. Of an index entry: the key of its user. */
  readonly link?: string;
}

/** The values of a group's keys at one instant. */
export type State = ReadonlyMap<string, string | undefined>;

export type Operation =
  /** `put` and `check` require the key to be as it was read, and `create` requires it to be missing. */
  | { readonly op: "put" | "create"; readonly key: string; readonly value: Value }
  | { readonly op: "check" | "delete" | "add"; readonly key: string };

export interface Group {
  readonly keys: readonly string[];
  /** The keys that are never deleted, and only written by `put` once they exist. Every transaction writes one. */
  readonly records: readonly string[];
  opening(): Operation[];
  /** A random transaction. */
  next(state: State, below: (limit: number) => number): Operation[];
  /** A transaction that writes three keys just after the opening. The first two exist. */
  first(state: State): Operation[];
  /** How the state breaks the invariant, or null. */
  flaw(state: State): string | null;
}

export function valueIn(state: State, key: string): Value {
  return JSON.parse(state.get(key) ?? "{}");
}

const OPENING_BALANCE = 100;

/** Accounts with a constant sum, and a counter that some transfers add to. */
export class Bank implements Group {
  readonly keys: readonly string[];
  readonly records: readonly string[];
  readonly #counter: string;

  constructor(prefix: string, accounts: number) {
    this.records = Array.from({ length: accounts }, (_, i) => `${prefix}account-${i}`);
    // A number cannot name its writer, so the counter lies outside the prefix that is watched.
    this.#counter = `transfers/${prefix}`;
    this.keys = [...this.records, this.#counter];
  }

  opening(): Operation[] {
    const value = { balance: OPENING_BALANCE, paid: 0 };
    return this.records.map((key) => ({ op: "create", key, value }));
  }

  next(state: State, below: (limit: number) => number): Operation[] {
    const others = [...this.records];
    const draw = (): string => others.splice(below(others.length), 1).join();
    const amount = 1 + below(20);
    const isCounted = below(3) === 0;
    const operations = [
      credit(state, draw(), -amount, Number(isCounted)),
      credit(state, draw(), amount),
    ];
    if (isCounted) operations.push({ op: "add", key: this.#counter });
    if (below(3) === 0) operations.push({ op: "check", key: draw() });
    return operations;
  }

  first(state: State): Operation[] {
    return this.records.slice(0, 3).map((key, i) => credit(state, key, i === 0 ? -2 : 1));
  }

  flaw(state: State): string | null {
    const total = (field: "balance" | "paid"): number =>
      this.records.reduce((sum, key) => sum + (valueIn(state, key)[field] ?? 0), 0);
    const wanted = OPENING_BALANCE * this.records.length;
    if (total("balance") !== wanted) return `the sum is ${total("balance")}, want ${wanted}`;
    const count = Number(state.get(this.#counter) ?? 0);
    return count === total("paid") ? null : `${count} transfers are counted, want ${total("paid")}`;
  }
}

function credit(state: State, key: string, amount: number, counted = 0): Operation {
  const { balance = 0, paid = 0 } = valueIn(state, key);
  return { op: "put", key, value: { balance: balance + amount, paid: paid + counted } };
}

/** Users, each with an email address that no other has, and an index from addresses to users. */
export class Directory implements Group {
  readonly keys: readonly string[];
  readonly records: readonly string[];
  readonly #emails: readonly string[];

  /** REQUIRES: more emails than users. */
  constructor(prefix: string, users: number, emails: number) {
    this.records = Array.from({ length: users }, (_, i) => `${prefix}user-${i}`);
    this.#emails = Array.from({ length: emails }, (_, i) => `${prefix}email-${i}`);
    this.keys = [...this.records, ...this.#emails];
  }

  opening(): Operation[] {
    return this.records.flatMap((user, i): Operation[] => {
      const email = this.#emails[i] ?? "";
      return [
        { op: "create", key: user, value: { link: email } },
        { op: "create", key: email, value: { link: user } },
      ];
    });
  }

  /** It does not look whether the address is free: only the transaction keeps it unique. */
  next(state: State, below: (limit: number) => number): Operation[] {
    const user = this.records[below(this.records.length)] ?? "";
    const others = this.#emails.filter((email) => email !== valueIn(state, user).link);
    return move(state, user, others[below(others.length)] ?? "");
  }

  first(state: State): Operation[] {
    return move(state, this.records[0] ?? "", this.#emails.at(-1) ?? "");
  }

  flaw(state: State): string | null {
    const existing = this.#emails.filter((email) => state.get(email) !== undefined);
    for (const key of [...this.records, ...existing]) {
      const { link = "" } = valueIn(state, key);
      const back = valueIn(state, link).link;
      if (back !== key) return `${key} points to ${link}, which points to ${back}`;
    }
    return null;
  }
}

function move(state: State, user: string, email: string): Operation[] {
  return [
    { op: "put", key: user, value: { link: email } },
    { op: "delete", key: valueIn(state, user).link ?? "" },
    { op: "create", key: email, value: { link: user } },
  ];
}
