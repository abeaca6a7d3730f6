/** The entry point for transactions and reads of several keys: decides where and when each of them runs. */
import { LaneLender } from "../../core/atomic/lanes.ts";
import { assert } from "../../core/base/assert.ts";
import { byteString } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { DECISIONS_MAX } from "../../core/base/limits.ts";
import { KeyQueue, type Ticket } from "../../core/transactions/key-queue.ts";
import { primaryOf } from "../../core/transactions/rules.ts";
import { type AtomicKeys, foundOf } from "../atomic/atomic-keys.ts";
import { seemsAvailable, withMarginMs } from "../atomic/estimates.ts";
import { contentionTimeout, indeterminate } from "../atomic/intent-wait.ts";
import type { Budget } from "../atomic/intents.ts";
import {
  backdated,
  finishedCommit,
  keptInReserve,
  keptReceipt,
  NO_RECEIPT,
} from "../atomic/kept-receipt.ts";
import type { AtomicDeps } from "../atomic/router.ts";
import type {
  GetTogetherOutcome,
  GetTogetherRequest,
  TransactOutcome,
  TransactRequest,
} from "../replica/transaction-requests.ts";
import { routeOf } from "../routing/route.ts";
import { Arbiter } from "./arbiter.ts";
import type { Delegated, Work, WorkOutcome } from "./delegate-message.ts";
import { doubtfulOf, type Part, unavailable } from "./locks.ts";
import { ConditionWatcher, type Outdated } from "./outdated.ts";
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
  /** @param hasRunOut its time was too short, although the deadline may not have passed. */
  release(hasRunOut?: boolean): void;
}

/** How a wait in the queue ends. Null if the turn does not come while there is time to run. */
type Waited = Turn | Outdated | null;

type Write = Extract<Work, { readonly kind: "write" }>;

export class Transactions {
  readonly #r: AtomicDeps;
  readonly #atomic: AtomicKeys;
  readonly #arbiter: Arbiter;
  readonly #conditions: ConditionWatcher;
  readonly #queue = new KeyQueue(SHARERS_MAX);
  /** Made for the first transaction. */
  #lanes: LaneLender | null = null;

  constructor(r: AtomicDeps, atomic: AtomicKeys) {
    this.#r = r;
    this.#atomic = atomic;
    this.#arbiter = new Arbiter(r);
    this.#conditions = new ConditionWatcher(r, atomic);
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
      const task = { keys, work, budget: this.#budgetOf(request) };
      if (request.isLookup) return await this.#lookUp(task, work, primary);
      const { rejection } = request;
      let outcome = asWrite(
        await (rejection === undefined ? this.#route(task) : this.#withoutTurn(task, rejection)),
      );
      if (outcome.status === "disk-full" && request.retry !== undefined) {
        const { budget } = task;
        const receipt = await keptInReserve(this.#r, this.#atomic, { key: primary, retry }, budget);
        const { intents } = this.#atomic;
        outcome = (receipt && (await finishedCommit(intents, primary, receipt, budget))) ?? outcome;
      }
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
    const { keys, ignoresTouches } = request;
    const budget = this.#budgetOf(request);
    let outcome: WorkOutcome | null = await readTogether(
      this.#atomic,
      keys,
      budget,
      PASSES_MAX,
      ignoresTouches,
    );
    if (outcome === null) {
      this.#arbiter.noteContention(keys);
      outcome = await this.#route(
        contended({ keys, work: { kind: "read", ignoresTouches }, budget }),
      );
    }
    assert(outcome.status !== "committed" && outcome.status !== "refused", "a read writes nothing");
    return outcome.status === "read"
      ? { status: "ok", found: outcome.reads.map(foundOf) }
      : outcome;
  }

  /** Runs a request for another node. It is never delegated again. */
  async arbitrate(keys: readonly Key[], work: Work, timeoutMs: number): Promise<Delegated> {
    const budget = { ...this.#budgetOf({ timeoutMs }), takesTerms: true, isContended: true };
    const task = { keys, work, budget };
    const turn = await this.#turnOf(task);
    if (!isTurn(turn)) return { outcome: await this.#withoutTurn(task, turn), hasWaited: true };
    if (turn.hasWaited) this.#arbiter.noteContention(keys);
    return { outcome: await this.#run(task, turn), hasWaited: turn.hasWaited };
  }

  /** The result of an earlier attempt. It locks nothing, and leaves no receipt. */
  async #lookUp(task: Task, work: Write, primary: Key): Promise<WriteOutcome> {
    const { budget } = task;
    const { retry } = work;
    const receipt = await keptReceipt(this.#r, this.#atomic, { key: primary, retry }, budget);
    if (receipt === null) return NO_RECEIPT;
    if (receipt.status !== "decided") return receipt;
    const commit = await finishedCommit(this.#atomic.intents, primary, receipt, budget);
    if (commit !== null) return commit;
    // Only a transaction's own step is told which operation was rejected. The failure in this one is never stored.
    const reject = { ...task, work: { ...work, retry: backdated(retry) } };
    const failure = { status: "precondition-failed", revision: 0 } as const;
    return asWrite(await this.#withoutTurn(reject, { index: 0, failure }));
  }

  /**
   * Runs the task here, unless its keys are contended: when it arrives, when its turn has come, or when it gives way.
   */
  async #route(task: Task): Promise<WorkOutcome> {
    // In the queue, a transaction without a majority would hold up those that share its other keys.
    const { intents } = this.#atomic;
    const doubtful = task.work.kind === "write" ? doubtfulOf(intents, task.keys) : [];
    const failure = doubtful.length > 0 && (await unavailable(intents, doubtful, task.budget));
    if (failure) return failure;
    const atOnce = this.#handOver(task, null);
    if (atOnce !== null) return await atOnce;
    const turn = await this.#turnOf(task);
    const budget = { ...task.budget, takesTerms: this.#arbiter.of(task.keys) === this.#r.self };
    if (!isTurn(turn)) return await this.#withoutTurn({ ...task, budget }, turn);
    return await (this.#handOver(task, turn) ?? this.#run({ ...task, budget }, turn, true));
  }

  /** Null if the task should run here. */
  #handOver(task: Task, turn: Turn | null): Promise<WorkOutcome> | null {
    const arbiter = this.#arbiter.of(task.keys);
    if (arbiter === null || arbiter === this.#r.self) return null;
    turn?.release();
    return this.#delegate(arbiter, contended(task));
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
    const outcome = await (isTurn(turn) ? this.#run(task, turn) : this.#withoutTurn(task, turn));
    const { status } = outcome;
    const isReceipt =
      status === "committed" || status === "refused" || status === "idempotency-mismatch";
    if (!mayHaveApplied || isReceipt || task.work.kind === "read") return outcome;
    return indeterminate(this.#r, keyAt(task.keys, 0), outcome);
  }

  /**
   * A request leaves the queue when too little time is left to run. Otherwise, under overload, each would start just
   * before its deadline, and hold the keys in vain.
   *
   * The estimate of that time knows nothing of slow disks. So a request also gives up if it has little more time than
   * the one before it, which ran out. The queue then empties, and the next request to arrive has its whole timeout.
   */
  async #turnOf({ keys, work, budget }: Task): Promise<Waited> {
    const r = this.#r;
    const { promise, resolve } = Promise.withResolvers<number>();
    const ticket = ticketOf(keys, work, resolve);
    const leftMs = (): number => budget.dueMs - r.env.clock.monotonicMs();
    const begin = (hasWaited: boolean): Turn => {
      const hadMs = leftMs();
      const release = (hasRunOut = false): void =>
        this.#queue.leave(ticket, hasRunOut || leftMs() <= 0 ? withMarginMs(hadMs) : 0);
      return { hasWaited, release };
    };
    if (this.#queue.join(ticket)) return begin(false);
    r.counters.transactionsQueued++;
    const dueMs = budget.dueMs - Math.min(leftMs() / 2, runningMs(r, keyAt(keys, 0)));
    const watch = this.#conditions.watch(work.kind === "write" ? partsOf(keys, work) : [], budget);
    const ended = await r.deadlines
      .until(dueMs, Promise.race([promise, watch.outdated]))
      .catch((error: unknown) => {
        this.#queue.leave(ticket);
        throw error;
      })
      .finally(watch.stop);
    if (typeof ended === "number" && leftMs() > ended) return begin(true);
    this.#queue.leave(ticket, typeof ended === "number" ? ended : 0);
    return typeof ended === "object" ? ended : null;
  }

  async #withoutTurn(task: Task, outdated: Outdated | null): Promise<WorkOutcome> {
    if (outdated === null) return this.#timeoutOf(task);
    assert(task.work.kind === "write", "a read has no conditions");
    const place = { release: () => undefined, handOver: () => null };
    const transaction = this.#transactionOf(contended(task), task.work, place);
    return await transaction.refuse(outdated.index, outdated.failure);
  }

  async #run(given: Task, turn: Turn, mayHandOver = false): Promise<WorkOutcome> {
    const task = turn.hasWaited ? contended(given) : given;
    const { keys, work } = task;
    const { release } = turn;
    const handOver = () => (mayHandOver && this.#handOver(task, turn)?.then(asWrite)) || null;
    try {
      if (work.kind === "read") return await this.#read(task, release, work.ignoresTouches);
      const outcome = await this.#transactionOf(task, work, { release, handOver }).run();
      if (outcome.status !== "committed") return outcome;
      for (const { key, operation } of partsOf(keys, work)) {
        if (operation.change.op !== "check") this.#conditions.written(key);
      }
      return outcome;
    } catch (error) {
      release();
      throw error;
    }
  }

  /** If the keys change during its turn, the queue does not order their writers. Keeping the turn would not help. */
  async #read(task: Task, release: () => void, ignoresTouches?: true): Promise<WorkOutcome> {
    const read = (passesMax: number) =>
      readTogether(this.#atomic, task.keys, task.budget, passesMax, ignoresTouches);
    const inTurn = await read(PASSES_MAX);
    release();
    return inTurn ?? (await read(Number.POSITIVE_INFINITY)) ?? this.#timeoutOf(task);
  }

  #transactionOf(
    { keys, budget }: Task,
    work: Write,
    place: Pick<TransactionPlan, "release" | "handOver">,
  ): Transaction {
    const { operations, retry, arrivedMs, rank } = work;
    const parts = partsOf(keys, work);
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
    const unavailableKey = keys.find((key) => !seemsAvailable(this.#r, key));
    return contentionTimeout(this.#r, unavailableKey ?? keyAt(keys, 0));
  }
}

function isTurn(waited: Waited): waited is Turn {
  return waited !== null && "release" in waited;
}

function contended(task: Task): Task {
  return { ...task, budget: { ...task.budget, isContended: true } };
}

function partsOf(keys: readonly Key[], { operations }: Write): Part[] {
  return operations.map((operation, index) => ({ index, key: keyAt(keys, index), operation }));
}

function ticketOf(keys: readonly Key[], work: Work, start: Ticket["start"]): Ticket {
  const ids = keys.map(({ id }) => id);
  if (work.kind === "read") return { exclusive: [], shared: null, reads: ids, start };
  const shared = keyAt(keys, primaryOf(work.operations)).id;
  return { exclusive: ids.filter((id) => id !== shared), shared, reads: [], start };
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
