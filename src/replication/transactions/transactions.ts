/** The entry point for transactions and reads of several keys: decides where and when each of them runs. */
import { LaneLender } from "../../core/atomic/lanes.ts";
import { assert } from "../../core/base/assert.ts";
import { byteString } from "../../core/base/bytes.ts";
import type { Key } from "../../core/base/key.ts";
import { DECISIONS_MAX } from "../../core/base/limits.ts";
import { KeyQueue } from "../../core/transactions/key-queue.ts";
import { primaryOf } from "../../core/transactions/rules.ts";
import { type AtomicKeys, foundOf } from "../atomic/atomic-keys.ts";
import { attemptMs, contentionTimeout, indeterminate } from "../atomic/intent-wait.ts";
import type { Budget } from "../atomic/intents.ts";
import type { AtomicDeps } from "../atomic/router.ts";
import { LATE } from "../replica/sweeper.ts";
import type {
  GetTogetherOutcome,
  GetTogetherRequest,
  TransactOutcome,
  TransactRequest,
} from "../replica/transaction-requests.ts";
import { Arbiter } from "./arbiter.ts";
import type { Delegated, Work, WorkOutcome } from "./delegate-message.ts";
import { readTogether } from "./read-together.ts";
import { Transaction } from "./transaction.ts";

/** A read that has not succeeded after this many passes queues among the transactions on its keys. */
const FREE_PASSES = 3;
/** Commits of one node that share a primary at a time. Other nodes need space for their decisions too. */
const SHARERS_MAX = DECISIONS_MAX / 2;
const RANKS = 2 ** 30;

interface Task {
  readonly keys: readonly Key[];
  readonly work: Work;
  readonly budget: Budget;
}

/** A place at the front of the queue. */
interface Turn {
  readonly hasWaited: boolean;
  release(): void;
}

export class Transactions {
  readonly #r: AtomicDeps;
  readonly #atomic: AtomicKeys;
  readonly #arbiter: Arbiter;
  readonly #queue = new KeyQueue(SHARERS_MAX);
  /** Made for the first transaction. */
  #lanes: LaneLender | null = null;

  constructor(r: AtomicDeps, atomic: AtomicKeys) {
    this.#r = r;
    this.#atomic = atomic;
    this.#arbiter = new Arbiter(r);
  }

  async transact(request: TransactRequest): Promise<TransactOutcome> {
    const { clock, counters, env } = this.#r;
    const keys = request.operations.map(({ key }) => key);
    const operations = request.operations.map(({ key: _, ...operation }) => operation);
    const primary = keyAt(keys, primaryOf(operations));
    const arrivedMs = Math.floor(clock.nowForExpiryMs());
    this.#lanes ??= new LaneLender(byteString(env.random.bytes(16)));
    const retry = request.retry ?? this.#lanes.lend(primary.id, arrivedMs);
    const rank = env.random.below(RANKS);
    const work: Work = { kind: "write", arrivedMs, rank, retry, operations };
    counters.transactions++;
    try {
      const outcome = await this.#route({ keys, work, budget: this.#budgetOf(request) });
      assert(outcome.status !== "read", "a transaction must not have values as its result");
      if (outcome.status === "committed") counters.transactionsCommitted++;
      if (outcome.status !== "quorum-not-reached") return outcome;
      if (outcome.indeterminate) counters.putsIndeterminate++;
      if (outcome.isContended) counters.transactionTimeouts++;
      return outcome;
    } finally {
      if (request.retry === undefined) this.#lanes.giveBack(primary.id, retry);
    }
  }

  async getTogether(request: GetTogetherRequest): Promise<GetTogetherOutcome> {
    const { keys } = request;
    const budget = this.#budgetOf(request);
    let outcome: WorkOutcome | null = await readTogether(this.#atomic, keys, budget, FREE_PASSES);
    if (outcome === null) {
      for (const key of keys) this.#arbiter.noteContention(key);
      outcome = await this.#route({ keys, work: { kind: "read" }, budget });
    }
    assert(outcome.status !== "committed" && outcome.status !== "refused", "a read writes nothing");
    return outcome.status === "read"
      ? { status: "ok", found: outcome.reads.map(foundOf) }
      : outcome;
  }

  /** Runs a request for another node. It is never delegated again. */
  async arbitrate(keys: readonly Key[], work: Work, timeoutMs: number): Promise<Delegated> {
    const task = { keys, work, budget: { ...this.#budgetOf({ timeoutMs }), takesTerms: true } };
    const turn = await this.#turnOf(task);
    if (turn === null) return { outcome: this.#timeoutOf(task), hasWaited: true };
    if (turn.hasWaited) for (const key of keys) this.#arbiter.noteContention(key);
    return { outcome: await this.#run(task, turn), hasWaited: turn.hasWaited };
  }

  /** Runs the task here, unless its keys are contended when it arrives or when its turn has come. */
  async #route(task: Task): Promise<WorkOutcome> {
    const { self } = this.#r;
    let arbiter = this.#arbiter.of(task.keys);
    if (arbiter === null || arbiter === self) {
      const turn = await this.#turnOf(task);
      if (turn === null) return this.#timeoutOf(task);
      arbiter = this.#arbiter.of(task.keys);
      if (arbiter === null) return await this.#run(task, turn);
      if (arbiter === self) {
        return await this.#run({ ...task, budget: { ...task.budget, takesTerms: true } }, turn);
      }
      turn.release();
    }
    const outcome = await this.#arbiter.delegate(arbiter, task.keys, task.work, task.budget);
    if (outcome.status === "undelegated") return await this.#takeBack(task, outcome.isOpen);
    if (outcome.status === "quorum-not-reached" && !outcome.isContended) {
      return await this.#takeBack(task, outcome.indeterminate);
    }
    const isUnable = outcome.status === "not-formed" || outcome.status === "namespace-not-found";
    return isUnable ? await this.#takeBack(task, false) : outcome;
  }

  /** The arbiter has failed, or may be cut off from the owners. With `isOpen`, only a receipt is a clear result. */
  async #takeBack(task: Task, isOpen: boolean): Promise<WorkOutcome> {
    const turn = await this.#turnOf(task);
    const outcome = turn === null ? this.#timeoutOf(task) : await this.#run(task, turn);
    const { status } = outcome;
    const isReceipt =
      status === "committed" || status === "refused" || status === "idempotency-mismatch";
    if (!isOpen || isReceipt || task.work.kind === "read") return outcome;
    return indeterminate(this.#r, keyAt(task.keys, 0), outcome);
  }

  /**
   * Null if the turn does not come while there is time to run. Otherwise, under overload, each request would start just
   * before its deadline, hold the keys in vain, and end without a clear result.
   */
  async #turnOf({ keys, work, budget }: Task): Promise<Turn | null> {
    const r = this.#r;
    const shared = work.kind === "write" ? keyAt(keys, primaryOf(work.operations)).id : null;
    const exclusive = keys.map(({ id }) => id).filter((id) => id !== shared);
    const { promise, resolve } = Promise.withResolvers<void>();
    const ticket = { exclusive, shared, start: resolve };
    const release = (): void => this.#queue.leave(ticket);
    if (this.#queue.join(ticket)) return { hasWaited: false, release };
    r.counters.transactionsQueued++;
    const leftMs = budget.dueMs - r.env.clock.monotonicMs();
    const neededMs = Math.min(leftMs / 2, attemptMs(r, keyAt(keys, 0)));
    const started = await r.sweeper.until(budget.dueMs - neededMs, promise);
    if (started !== LATE) return { hasWaited: true, release };
    release();
    return null;
  }

  async #run(task: Task, { release }: Turn): Promise<WorkOutcome> {
    const { keys, work, budget } = task;
    try {
      if (work.kind === "write") return await this.#transactionOf(task, work, release).run();
      const outcome = await readTogether(this.#atomic, keys, budget, Number.POSITIVE_INFINITY);
      release();
      return outcome ?? this.#timeoutOf(task);
    } catch (error) {
      release();
      throw error;
    }
  }

  #transactionOf(
    { keys, budget }: Task,
    { operations, retry, arrivedMs, rank }: Extract<Work, { readonly kind: "write" }>,
    release: () => void,
  ): Transaction {
    const parts = operations.map((operation, index) => ({
      index,
      key: keyAt(keys, index),
      operation,
    }));
    const [primary] = parts.splice(primaryOf(operations), 1);
    assert(primary !== undefined, "a transaction must have a primary");
    return new Transaction(this.#r, this.#atomic.intents, {
      primary,
      others: parts,
      budget,
      retry,
      age: { arrivedMs, rank },
      metIntent: (key) => this.#arbiter.noteContention(key),
      release,
    });
  }

  #budgetOf({ timeoutMs }: { readonly timeoutMs: number }): Budget {
    return { dueMs: this.#r.env.clock.monotonicMs() + timeoutMs };
  }

  #timeoutOf({ keys }: Task): WorkOutcome {
    return contentionTimeout(this.#r, keyAt(keys, 0));
  }
}

function keyAt(keys: readonly Key[], index: number): Key {
  const key = keys[index];
  assert(key !== undefined, "each operation must have a key");
  return key;
}
