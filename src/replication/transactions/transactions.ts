/** The entry point for transactions and reads of several keys: decides where and when each of them runs. */
import { LaneLender } from "../../core/atomic/lanes.ts";
import { assert } from "../../core/base/assert.ts";
import { byteString } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { DECISIONS_MAX } from "../../core/base/limits.ts";
import { KeyQueue } from "../../core/transactions/key-queue.ts";
import { primaryOf } from "../../core/transactions/rules.ts";
import { type AtomicKeys, foundOf } from "../atomic/atomic-keys.ts";
import { contentionTimeout, indeterminate } from "../atomic/intent-wait.ts";
import type { Budget } from "../atomic/intents.ts";
import type { AtomicDeps } from "../atomic/router.ts";
import { LATE } from "../replica/deadlines.ts";
import type {
  GetTogetherOutcome,
  GetTogetherRequest,
  TransactOutcome,
  TransactRequest,
} from "../replica/transaction-requests.ts";
import { routeOf } from "../routing/route.ts";
import { Arbiter } from "./arbiter.ts";
import type { Delegated, Work, WorkOutcome } from "./delegate-message.ts";
import { readTogether } from "./read-together.ts";
import { Transaction, type TransactionPlan, type WriteOutcome } from "./transaction.ts";

/**
 * A read that has not succeeded after this many passes queues among the transactions on its keys, for as many again.
 */
const PASSES_MAX = 3;
/** Commits of one node that share a primary at a time. Other nodes need space for their decisions too. */
const SHARERS_MAX = DECISIONS_MAX / 2;
/** A request leaves the queue when it has less time left than this many round trips, or than the minimum. */
const RUN_ROUND_TRIPS = 6;
const RUN_MIN_MS = 100;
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
      const outcome = asWrite(await this.#route({ keys, work, budget: this.#budgetOf(request) }));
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
    let outcome: WorkOutcome | null = await readTogether(this.#atomic, keys, budget, PASSES_MAX);
    if (outcome === null) {
      this.#arbiter.noteContention(keys);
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
    if (turn.hasWaited) this.#arbiter.noteContention(keys);
    return { outcome: await this.#run(task, turn), hasWaited: turn.hasWaited };
  }

  /**
   * Runs the task here, unless its keys are contended: when it arrives, when its turn has come, or when it gives way.
   */
  async #route(task: Task): Promise<WorkOutcome> {
    const atOnce = this.#handOver(task, null);
    if (atOnce !== null) return await atOnce;
    const turn = await this.#turnOf(task);
    if (turn === null) return this.#timeoutOf(task);
    const budget = { ...task.budget, takesTerms: this.#arbiter.of(task.keys) === this.#r.self };
    return await (this.#handOver(task, turn) ?? this.#run({ ...task, budget }, turn, true));
  }

  /** Null if the task should run here. */
  #handOver(task: Task, turn: Turn | null): Promise<WorkOutcome> | null {
    const arbiter = this.#arbiter.of(task.keys);
    if (arbiter === null || arbiter === this.#r.self) return null;
    turn?.release();
    return this.#delegate(arbiter, task);
  }

  async #delegate(arbiter: NodeId, task: Task): Promise<WorkOutcome> {
    const outcome = await this.#arbiter.delegate(arbiter, task.keys, task.work, task.budget);
    if (outcome.status === "undelegated") return await this.#takeBack(task, outcome.mayHaveApplied);
    if (outcome.status === "quorum-not-reached" && !outcome.isContended) {
      return await this.#takeBack(task, outcome.indeterminate);
    }
    const isUnable = outcome.status === "not-formed" || outcome.status === "namespace-not-found";
    return isUnable ? await this.#takeBack(task, false) : outcome;
  }

  /** The arbiter has failed, or may be cut off from the owners. If it may have applied, only a receipt is clear. */
  async #takeBack(task: Task, mayHaveApplied: boolean): Promise<WorkOutcome> {
    const turn = await this.#turnOf(task);
    const outcome = turn === null ? this.#timeoutOf(task) : await this.#run(task, turn);
    const { status } = outcome;
    const isReceipt =
      status === "committed" || status === "refused" || status === "idempotency-mismatch";
    if (!mayHaveApplied || isReceipt || task.work.kind === "read") return outcome;
    return indeterminate(this.#r, keyAt(task.keys, 0), outcome);
  }

  /**
   * Null if the turn does not come while there is time to run. Otherwise, under overload, each request would start just
   * before its deadline, hold the keys in vain, and end without a clear result.
   *
   * The estimate of that time knows nothing of slow disks. So a request also gives up if it has no more time than the
   * one before it, which ran out. The queue then empties, and the next request to arrive has its whole timeout.
   */
  async #turnOf({ keys, work, budget }: Task): Promise<Turn | null> {
    const r = this.#r;
    const shared = work.kind === "write" ? keyAt(keys, primaryOf(work.operations)).id : null;
    const exclusive = keys.map(({ id }) => id).filter((id) => id !== shared);
    const { promise, resolve } = Promise.withResolvers<number>();
    const ticket = { exclusive, shared, start: resolve };
    const leftMs = (): number => budget.dueMs - r.env.clock.monotonicMs();
    const begin = (hasWaited: boolean): Turn => {
      const hadMs = leftMs();
      return { hasWaited, release: () => this.#queue.leave(ticket, leftMs() > 0 ? 0 : hadMs) };
    };
    if (this.#queue.join(ticket)) return begin(false);
    r.counters.transactionsQueued++;
    const neededMs = Math.min(leftMs() / 2, runningMs(r, keyAt(keys, 0)));
    const tooShortMs = await r.deadlines.until(budget.dueMs - neededMs, promise);
    if (tooShortMs !== LATE && leftMs() > tooShortMs) return begin(true);
    this.#queue.leave(ticket, tooShortMs === LATE ? 0 : tooShortMs);
    return null;
  }

  async #run(task: Task, turn: Turn, mayHandOver = false): Promise<WorkOutcome> {
    const { release } = turn;
    const handOver = () => (mayHandOver && this.#handOver(task, turn)?.then(asWrite)) || null;
    try {
      if (task.work.kind === "read") return await this.#read(task, release);
      return await this.#transactionOf(task, task.work, { release, handOver }).run();
    } catch (error) {
      release();
      throw error;
    }
  }

  /** If the keys change during its turn, the queue does not order their writers. Keeping the turn would not help. */
  async #read(task: Task, release: () => void): Promise<WorkOutcome> {
    const read = (passesMax: number) =>
      readTogether(this.#atomic, task.keys, task.budget, passesMax);
    const inTurn = await read(PASSES_MAX);
    release();
    return inTurn ?? (await read(Number.POSITIVE_INFINITY)) ?? this.#timeoutOf(task);
  }

  #transactionOf(
    { keys, budget }: Task,
    { operations, retry, arrivedMs, rank }: Extract<Work, { readonly kind: "write" }>,
    place: Pick<TransactionPlan, "release" | "handOver">,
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
      metIntent: () => this.#arbiter.noteContention(keys),
      ...place,
    });
  }

  #budgetOf({ timeoutMs }: { readonly timeoutMs: number }): Budget {
    return { dueMs: this.#r.env.clock.monotonicMs() + timeoutMs };
  }

  #timeoutOf({ keys }: Task): WorkOutcome {
    return contentionTimeout(this.#r, keyAt(keys, 0));
  }
}

function runningMs(r: AtomicDeps, key: Key): number {
  const layout = r.membership.layout();
  const owners = (layout && routeOf(layout, key)?.owners.all) ?? [];
  const distancesMs = owners.map((owner) => r.peerTimes.distanceMs(owner));
  return Math.max(RUN_MIN_MS, RUN_ROUND_TRIPS * Math.max(...distancesMs));
}

function keyAt(keys: readonly Key[], index: number): Key {
  const key = keys[index];
  assert(key !== undefined, "each operation must have a key");
  return key;
}

function asWrite(outcome: WorkOutcome): WriteOutcome {
  assert(outcome.status !== "read", "a transaction must not have values as its result");
  return outcome;
}
