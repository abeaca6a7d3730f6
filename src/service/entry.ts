/**
 * Every operation of every interface passes through here exactly once. A rule that must hold for all of them belongs
 * here (docs/internals/architecture.md#one-entry).
 */
import { assert } from "../core/base/assert.ts";
import type { Admission, AdmissionDemand } from "./admission/admission.ts";
import type { Ticket } from "./admission/concurrency-limit.ts";
import { timeoutFor } from "./admission/timeout.ts";
import { admissionDemandOf, jointDemandOf } from "./demand.ts";
import type { NamespaceLimiter, Usage } from "./namespace-limiter.ts";
import type { KeyOperation, ListOperation, Operation } from "./operation.ts";
import { authorize } from "./permissions.ts";
import { NOT_ADMITTED, Refusal, refusalOf, refused } from "./refusal.ts";

interface Parts {
  readonly admission: Pick<Admission, "enter" | "noteRefused">;
  readonly limiter: Pick<
    NamespaceLimiter,
    "enter" | "chargeBatch" | "chargeUpTo" | "noteOverloaded"
  >;
}

interface Resource {
  /** Must not throw. */
  close(): void;
}

/** An operation that has passed the entry. Only this file can make one, and the service reaches no key without one. */
class Running<Op extends Operation = Operation> {
  readonly operation: Op;
  /** Null for an operation that admission control does not count. */
  readonly #ticket: Ticket | null;
  #resource: Resource | null = null;
  #hasEnded = false;
  #lookupMs = 0;
  readonly #parts: Parts;
  /** Null for an operation that is not counted. */
  #usage: Usage | null;

  constructor(parts: Parts, operation: Op, ticket: Ticket | null, usage: Usage | null) {
    this.#parts = parts;
    this.operation = operation;
    this.#ticket = ticket;
    this.#usage = usage;
  }

  /**
   * The time in the queue and in lookups, such as of its namespace, which the work must subtract from its timeout.
   * It is whole: the first timeout with a fraction would make V8 recompile all requests as an overload begins.
   */
  get waitedMs(): number {
    return ((this.#ticket?.waitedMs ?? 0) + this.#lookupMs) | 0;
  }

  /** The timeout of the whole operation, given the node's own. */
  timeoutMs(ownMs: number): number {
    const operation: Operation = this.operation;
    return operation.kind === "admin" ? ownMs : timeoutFor(operation.client, ownMs);
  }

  /** What the queue and lookups have left of that. */
  leftMs(ownMs: number): number {
    return this.timeoutMs(ownMs) - this.waitedMs;
  }

  noteLookup(tookMs: number): void {
    this.#lookupMs += tookMs;
  }

  /** From here until `received`, the operation waits for its client, and does not keep others from starting. */
  receiving(): void {
    this.#ticket?.receiving();
  }

  received(): void {
    this.#ticket?.received();
  }

  /** For a scan: how full its page was, from 0 to 1. It sets the price of the caller's next ones. */
  noteFill(fill: number): void {
    this.#ticket?.tenant.noteFill(fill);
  }

  /**
   * For a batch, before its first item: charges all items to the rate limit, so that none is refused for it halfway.
   * Only the first call counts. @throws Refusal
   */
  chargeItems(count: number): void {
    const operation: Operation = this.operation;
    if (operation.kind !== "batch" || this.#usage === null) return;
    // From here on the items are counted, and not the batch.
    this.#usage = null;
    const refusal = this.#parts.limiter.chargeBatch(operation, count);
    if (refusal !== null) throw refusal;
  }

  /** For a list, before the gets of its values: charges as many as the rate limit allows now, and returns how many. */
  chargeUpTo(this: Running<ListOperation>, count: number): number {
    return this.#parts.limiter.chargeUpTo(this.operation, count);
  }

  /** For a list: counts a value that came with its scans as a get. */
  countRead(this: Running<ListOperation>): void {
    this.#usage?.count("get", undefined);
  }

  assertRunning(): void {
    assert(!this.#hasEnded, "an operation does no work after its end");
  }

  /** Closes the resource when the operation ends, in whatever way. */
  hold<T extends Resource>(resource: T): T {
    assert(this.#resource === null, "an operation holds one resource");
    this.#resource = resource;
    return resource;
  }

  /** `result` is what the work has returned or thrown. */
  end(result: unknown): void {
    this.#hasEnded = true;
    if (this.#usage !== null) {
      const code = result instanceof Error ? refusalOf(result)?.code : undefined;
      this.#usage.count(this.operation.kind, code);
      if (code === "overloaded") this.#parts.admission.noteRefused(this.operation.namespace ?? "");
    }
    this.#ticket?.release();
    this.#resource?.close();
  }
}

export type { Running };

export class Entry {
  readonly #parts: Parts;

  constructor(admission: Parts["admission"], limiter: Parts["limiter"]) {
    this.#parts = { admission, limiter };
  }

  /**
   * Authorizes the operation, applies its namespace's limits, waits until it is admitted, and runs its work. The
   * operation ends when `work` returns or throws, or when the promise that it returns settles. `parent` is the batch or
   * the administrative operation that this one is a part of.
   *
   * Unless the operation had to wait, returns what `work` returns, so work that does not wait needs no promise. A
   * Refusal that is thrown at once is returned too.
   */
  run<Op extends Operation, Result>(
    operation: Op,
    parent: Running | null,
    work: (running: Running<Op>) => Result,
  ): Result | Refusal | Promise<Awaited<Result> | Refusal> {
    parent?.assertRunning();
    try {
      authorize(operation);
    } catch (error) {
      return refused(error);
    }
    const parts = this.#parts;
    const given: Operation = operation;
    // Administration never waits: an operator must be able to act on an overloaded node.
    if (given.kind === "admin" || parent?.operation.kind === "admin") {
      return begin(new Running(parts, operation, null, null), work);
    }
    const usage = parts.limiter.enter(given, parent !== null);
    if (usage instanceof Refusal) return usage;
    const ticket = parts.admission.enter(admissionDemandOf(given, parent !== null));
    if (ticket === null) return notAdmitted(given, usage);
    if (!(ticket instanceof Promise))
      return begin(new Running(parts, operation, ticket, usage), work);
    const later = ticket.then((late) => {
      if (late !== null) return begin(new Running(parts, operation, late, usage), work);
      return notAdmitted(given, usage);
    });
    return later as Promise<Awaited<Result> | Refusal>;
  }

  /**
   * As `run`, for the keys of a transaction, which begin and end together. They are admitted as one: if each waited for
   * its own ticket, two transactions could each hold some of the tickets that the other needs.
   * REQUIRES: the parent has charged them to the rate limit. @throws Refusal, and whatever `work` throws.
   */
  async runTogether<Result>(
    operations: readonly KeyOperation[],
    parent: Running,
    work: (keys: readonly Running<KeyOperation>[]) => Promise<Result>,
  ): Promise<Result> {
    parent.assertRunning();
    for (const operation of operations) authorize(operation);
    const parts = this.#parts;
    const usages = operations.map((operation) => {
      const usage = parts.limiter.enter(operation, true);
      assert(!(usage instanceof Refusal), "the rate limit refuses no item");
      return usage;
    });
    const ticket = await parts.admission.enter(jointDemandOf(operations));
    if (ticket === null) {
      for (const [at, operation] of operations.entries())
        notAdmitted(operation, usages[at] ?? null);
      throw NOT_ADMITTED;
    }
    const keys = operations.map(
      (operation, at) =>
        new Running(parts, operation, at === 0 ? ticket : null, usages[at] ?? null),
    );
    const done = work(keys);
    const end = (outcome: unknown): void => {
      for (const key of keys) key.end(outcome);
    };
    done.then(end, end);
    return await done;
  }

  /** Counts a refusal for overload that came before an item of a batch began, or after the checks of a watch. */
  noteOverloaded(namespace: string): void {
    this.#parts.limiter.noteOverloaded(namespace);
    this.#parts.admission.noteRefused(namespace);
  }

  /**
   * Runs a step of a response that is streamed after its operation has ended, when the step is admitted. Such a step
   * cannot be refused: if its client has gone or the node stops, it runs without a ticket and finds that out itself.
   */
  async pace<Result>(
    demand: Omit<AdmissionDemand, "isContinuation" | "client">,
    isGone: () => boolean,
    step: (ticket: Ticket | null) => Promise<Result>,
  ): Promise<Result> {
    const client = { isGone, waitMaxMs: () => Number.POSITIVE_INFINITY };
    const entered = this.#parts.admission.enter({ ...demand, isContinuation: true, client });
    const ticket = entered instanceof Promise ? await entered : entered;
    try {
      return await step(ticket);
    } finally {
      ticket?.release();
    }
  }
}

function notAdmitted({ kind }: Operation, usage: Usage | null): Refusal {
  usage?.count(kind, "overloaded");
  return NOT_ADMITTED;
}

function begin<Op extends Operation, Result>(
  running: Running<Op>,
  work: (running: Running<Op>) => Result,
): Result | Refusal {
  let result: Result;
  try {
    result = work(running);
  } catch (error) {
    running.end(error);
    return refused(error);
  }
  if (result instanceof Promise) {
    // The caller gets the promise of the work itself, because a derived one would settle a microtask later.
    const end = (outcome: unknown): void => running.end(outcome);
    result.then(end, end);
  } else running.end(result);
  return result;
}
