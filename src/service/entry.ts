/**
 * Every operation of every interface passes through here exactly once. A rule that must hold for all of them belongs
 * here (docs/decisions/0079-one-entry.md).
 */
import { assert } from "../core/base/assert.ts";
import type { Admission, Demand } from "./admission/admission.ts";
import type { Ticket } from "./admission/window.ts";
import { demandOf } from "./demand.ts";
import type { Meter } from "./meter.ts";
import type { Operation } from "./operation.ts";
import { authorize } from "./permissions.ts";
import { NOT_ADMITTED, type Refusal, refused } from "./refusal.ts";

type EntryMeter = Pick<Meter, "enter" | "chargeBatch" | "noteOverloaded">;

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
  /** Null unless this is a batch that has yet to pay for its items. */
  #meter: EntryMeter | null;

  constructor(operation: Op, ticket: Ticket | null, meter: EntryMeter) {
    this.operation = operation;
    this.#meter = operation.kind === "batch" ? meter : null;
    this.#ticket = ticket;
  }

  /**
   * The time in the queue and in the search for its namespace, which the work must subtract from its timeout. It is
   * whole: the first timeout with a fraction would make V8 recompile the path of a request, just as an overload begins.
   */
  get waitedMs(): number {
    return ((this.#ticket?.waitedMs ?? 0) + this.#lookupMs) | 0;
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
    const refusal = this.#meter?.chargeBatch(this.operation.namespace ?? "", count) ?? null;
    this.#meter = null;
    if (refusal !== null) throw refusal;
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

  end(): void {
    this.#hasEnded = true;
    this.#ticket?.release();
    this.#resource?.close();
  }
}

export type { Running };

export class Entry {
  readonly #admission: Pick<Admission, "enter">;
  readonly #meter: EntryMeter;

  constructor(admission: Pick<Admission, "enter">, meter: EntryMeter) {
    this.#admission = admission;
    this.#meter = meter;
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
    const meter = this.#meter;
    const given: Operation = operation;
    // Administration never waits: an operator must be able to act on an overloaded node.
    if (given.kind === "admin" || parent?.operation.kind === "admin") {
      return begin(new Running(operation, null, meter), work);
    }
    const refusal = meter.enter(given, parent !== null);
    if (refusal !== null) return refusal;
    const ticket = this.#admission.enter(demandOf(given, parent !== null));
    if (!(ticket instanceof Promise)) return begin(new Running(operation, ticket, meter), work);
    const later = ticket.then((late) => {
      if (late !== null) return begin(new Running(operation, late, meter), work);
      meter.noteOverloaded(given.namespace);
      return NOT_ADMITTED;
    });
    return later as Promise<Awaited<Result> | Refusal>;
  }

  /**
   * Runs a step of a response that is streamed after its operation has ended, when the step is admitted. Such a step
   * cannot be refused: if its client has gone or the node stops, it runs without a ticket and finds that out itself.
   */
  async pace<Result>(
    demand: Omit<Demand, "isPart" | "client">,
    isGone: () => boolean,
    step: (ticket: Ticket | null) => Promise<Result>,
  ): Promise<Result> {
    const client = { isGone, waitMaxMs: () => Number.POSITIVE_INFINITY };
    const entered = this.#admission.enter({ ...demand, isPart: true, client });
    const ticket = entered instanceof Promise ? await entered : entered;
    try {
      return await step(ticket);
    } finally {
      ticket?.release();
    }
  }
}

function begin<Op extends Operation, Result>(
  running: Running<Op>,
  work: (running: Running<Op>) => Result,
): Result | Refusal {
  let result: Result;
  try {
    result = work(running);
  } catch (error) {
    running.end();
    return refused(error);
  }
  if (result instanceof Promise) {
    // The caller gets the promise of the work itself, because a derived one would settle a microtask later.
    const end = (): void => running.end();
    result.then(end, end);
  } else running.end();
  return result;
}
