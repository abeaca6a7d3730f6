/** The checkers of transactions, against hand-written histories. test/support/serializability.test.ts tests the search. */
import { describe, expect, test } from "bun:test";
import { createSystemHasher } from "../../runtimes/system/system-hasher.ts";
import type { KeyResult } from "../support/linearizability.ts";
import { judgeTransactions } from "./checkers/transactions.ts";
import type { KeyState } from "./key-state.ts";
import { type AtomicOp, pendingOp } from "./kinds/kind-history.ts";
import type { KindOptions, TransactionOptions } from "./options.ts";
import { drawTransactions } from "./transactions/draw-transactions.ts";
import type {
  TransactionPart,
  TransactionResult,
  View,
} from "./transactions/transaction-history.ts";
import { World } from "./world.ts";

const hasher = await createSystemHasher();
const COMMITTED = { status: "ok", revision: 5 } as const;
const REFUSED = { status: "refused", index: 0 } as const;
const ABSENT = { status: "absent" } as const;

/** Each event begins after the previous one has ended. The first key is the primary of every transaction. */
class History {
  readonly world: World;
  readonly keys: KeyState[];
  #nowMs = 0;

  constructor(application: TransactionOptions["application"] = "none") {
    const drawn = drawTransactions(1);
    const kinds = { ...(drawn.kinds as KindOptions), transactions: { application, mix: [] } };
    this.world = new World({ ...drawn, ring: null, kinds }, hasher, false);
    const space = { name: "atomic", isStrict: true, kind: "atomic" } as const;
    this.keys = ["a", "b", "c", "d"].map((name) => this.world.ledger.addKey(name, space));
    for (const key of this.keys) this.world.kinds.atomic.set(key, []);
  }

  get checkers(): string[] {
    judgeTransactions(this.world);
    return [...new Set(this.world.violations.map(({ checker }) => checker))];
  }

  /** Puts the values into the first keys. Transactions are numbered from 0. */
  put(outcome: TransactionResult | "fail" | "info", values = ["1", "1"]): this {
    const fails = outcome === REFUSED && ({ condition: "present" } as const);
    const requests = values.map((value) => ({ op: "put", value, ...fails }) as const);
    return this.#add(requests, outcome);
  }

  read(...reads: KeyResult[]): this {
    return this.#add(
      reads.map(() => ({ op: "get" })),
      { status: "ok", reads },
    );
  }

  deleteSecond(revision: number): this {
    const op = { ...pendingOp(99, { op: "delete" }, 0, this.#nowMs++), ended: this.#nowMs++ };
    this.world.kinds.atomic
      .get(this.#key(1))
      ?.push({ ...op, status: "ok", result: { status: "ok", revision } });
    return this;
  }

  /** For each of the first keys: the transaction whose value it shows, or null for none. */
  view(checker: View["checker"], writers: (number | null)[], revision: number | null = null): this {
    const values = writers.flatMap((writer, at) =>
      writer === null ? [] : [{ key: this.#key(at), writer, revision }],
    );
    this.world.kinds.transactions.views.push({
      checker,
      name: checker,
      began: this.#nowMs++,
      ended: this.#nowMs++,
      values,
    });
    return this;
  }

  /** A disk has the value of transaction 0. */
  stored(at: number): this {
    this.world.kinds.transactions.stored.set(`${at}`, {
      key: this.#key(at),
      writer: 0,
      revision: 5,
      atMs: this.#nowMs++,
    });
    return this;
  }

  undetectableLoss(): this {
    this.world.kinds.weakSince.set(this.#key(3), this.#nowMs++);
    return this;
  }

  #key(at: number): KeyState {
    return this.keys[at] as KeyState;
  }

  #add(requests: TransactionPart["request"][], outcome: TransactionResult | "fail" | "info"): this {
    const { ops } = this.world.kinds.transactions;
    const isAnswered = typeof outcome === "object";
    ops.push({
      ...pendingOp(ops.length, requests[0] as AtomicOp["request"], 0, this.#nowMs++),
      ended: this.#nowMs++,
      status: isAnswered ? "ok" : outcome,
      result: isAnswered ? outcome : null,
      primary: this.#key(0),
      parts: requests.map((request, at) => ({ key: this.#key(at), request, ttlMs: 0 })),
    });
    return this;
  }
}

const found = (value: string): KeyResult => ({ status: "ok", value, revision: 5 });
const twice = (): History => new History().put(COMMITTED).put({ status: "ok", revision: 6 });

const CASES: [name: string, history: () => History, checkers: string[]][] = [
  [
    "a lost commit of one key in a list",
    () => new History().put("info", ["1"]).view("lists", [0]).read(ABSENT),
    [],
  ],
  [
    "a lost commit in a backup",
    () => new History().put("info").view("backups", [0, null]).read(ABSENT, ABSENT),
    ["serializable"],
  ],
  [
    "an intent's value in a backup",
    () => new History().put("info").view("backups", [null, 0]).read(ABSENT, ABSENT),
    ["serializable"],
  ],
  [
    "a whole transaction in a backup",
    () => new History().put(COMMITTED).view("backups", [0, 0], 5),
    [],
  ],
  [
    "part of an unanswered transaction in a list",
    () => new History().put("info").view("lists", [0, null]),
    [],
  ],
  [
    "a backup without a key that was deleted later",
    () => new History().put(COMMITTED).deleteSecond(6).view("backups", [0, null]),
    [],
  ],
  [
    "a lost commit on a disk of its primary",
    () => new History().put("info").stored(0).read(ABSENT, ABSENT),
    [],
  ],
  [
    "half a transaction after an undetectable loss",
    () => new History().put(COMMITTED).undetectableLoss().read(found("1"), ABSENT),
    [],
  ],
  [
    "accounts that sum to 0",
    () =>
      new History("transfers").put(COMMITTED, ["-1", "1"]).read(found("-1"), found("1"), ABSENT),
    [],
  ],
  [
    "half a transaction before an undetectable loss",
    () => new History().put(COMMITTED).read(found("1"), ABSENT).undetectableLoss(),
    ["serializable"],
  ],
  [
    "half of an acknowledged transaction in a backup",
    () => new History().put(COMMITTED).view("backups", [0, null]),
    ["backups"],
  ],
  [
    "a backup without a key that was deleted earlier",
    () => new History().deleteSecond(4).put(COMMITTED).view("backups", [0, null]),
    ["backups"],
  ],
  [
    "an older revision in a backup",
    () => new History().put(COMMITTED).view("backups", [0, 0], 4),
    ["backups"],
  ],
  ["a replaced value in a list", () => twice().view("lists", [1, 0]), ["lists"]],
  [
    "a refused transaction's value in a list",
    () => new History().put(REFUSED).view("lists", [0, null]),
    ["lists"],
  ],
  [
    "a listed value that never commits",
    () => new History().put("info").view("lists", [0, null]).read(ABSENT, ABSENT),
    ["serializable"],
  ],
  [
    "a finished intent without its commit",
    () => new History().put("info").stored(1).read(ABSENT),
    ["serializable"],
  ],
  [
    "a stored commit after a determinate timeout",
    () => new History().put("fail").stored(0),
    ["atomicity"],
  ],
  [
    "a read of a transaction after its determinate timeout",
    () => new History().put("fail").read(found("1"), found("1")),
    ["serializable"],
  ],
  [
    "accounts with another sum",
    () => new History("transfers").put(COMMITTED).read(found("1"), found("1"), ABSENT),
    ["invariant"],
  ],
  [
    "two users with one address",
    () =>
      new History("index")
        .put(COMMITTED, ["c", "c", "a"])
        .read(found("c"), found("c"), found("a"), ABSENT),
    ["invariant"],
  ],
];

describe("the checkers of transactions", () => {
  for (const [name, history, checkers] of CASES) {
    test(`${checkers.length === 0 ? "accept" : "reject"} ${name}`, () => {
      expect(history().checkers).toEqual(checkers);
    });
  }
});
