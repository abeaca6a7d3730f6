/**
 * Every operation of every interface passes through here exactly once. A rule that must hold for all of them belongs
 * here (docs/decisions/0079-one-entry.md).
 */
import { assert } from "../core/base/assert.ts";
import type { Operation } from "./operation.ts";
import { authorize } from "./permissions.ts";
import { type Refusal, refused } from "./refusal.ts";

interface Resource {
  /** Must not throw. */
  close(): void;
}

/** An operation that has passed the entry. Only this file can make one, and the service reaches no key without one. */
class Running<Op extends Operation = Operation> {
  readonly operation: Op;
  #resource: Resource | null = null;
  #hasEnded = false;

  constructor(operation: Op) {
    this.operation = operation;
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
    this.#resource?.close();
  }
}

export type { Running };

export class Entry {
  /**
   * Authorizes the operation, and runs its work. The operation ends when `work` returns or throws, or when the promise
   * that it returns settles. `parent` is the batch or the administrative operation that this one is a part of.
   *
   * Returns what `work` returns, so work that does not wait needs no promise. A Refusal that is thrown at once is
   * returned too.
   */
  run<Op extends Operation, Result>(
    operation: Op,
    parent: Running | null,
    work: (running: Running<Op>) => Result,
  ): Result | Refusal {
    parent?.assertRunning();
    const running = new Running(operation);
    let result: Result;
    try {
      authorize(operation);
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
}
