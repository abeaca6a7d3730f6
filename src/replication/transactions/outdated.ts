/** Finds a condition that has failed while its request waits for a turn (docs/internals/transactions.md#contention). */
import { TOMBSTONE, valueSibling, valueSiblingOf } from "../../core/atomic/columns.ts";
import type { OperationFailure } from "../../core/atomic/operations.ts";
import { conditionFailed, conditionsHold } from "../../core/atomic/register.ts";
import type { Key } from "../../core/base/key.ts";
import type { AtomicKeys } from "../atomic/atomic-keys.ts";
import type { Budget } from "../atomic/intents.ts";
import type { AtomicDeps } from "../atomic/router.ts";
import { ownRow } from "../atomic/vote.ts";
import { routeOf } from "../routing/route.ts";
import type { Part } from "./locks.ts";

/** A get has shown that the condition of this operation does not hold. That is no result yet: see rule 4. */
export interface Outdated {
  readonly index: number;
  readonly failure: OperationFailure;
}

export interface Watch {
  /** It never settles while the conditions hold. */
  readonly outdated: Promise<Outdated>;
  stop(): void;
}

const NEVER_WRITTEN = valueSibling(0, 0, TOMBSTONE);

export class ConditionWatcher {
  readonly #r: AtomicDeps;
  readonly #atomic: AtomicKeys;
  /** By key id: the checks of the waiting requests that have a condition on it. */
  readonly #checks = new Map<string, Set<() => void>>();

  constructor(r: AtomicDeps, atomic: AtomicKeys) {
    this.#r = r;
    this.#atomic = atomic;
  }

  /** Checks the conditions now, and again after each `written` of their keys. */
  watch(parts: readonly Part[], budget: Budget): Watch {
    const { promise, resolve, reject } = Promise.withResolvers<Outdated>();
    const stops = parts.filter(hasCondition).map((part) => {
      const check = (): void => {
        this.#check(part, budget).then((outdated) => outdated && resolve(outdated), reject);
      };
      check();
      return this.#subscribe(part.key, check);
    });
    const stop = (): void => {
      for (const one of stops) one();
    };
    return { outdated: promise, stop };
  }

  /** A transaction of this node has written the key. */
  written({ id }: Key): void {
    for (const check of this.#checks.get(id) ?? []) check();
  }

  #subscribe({ id }: Key, check: () => void): () => void {
    const checks = this.#checks.get(id) ?? new Set();
    this.#checks.set(id, checks.add(check));
    return () => {
      if (checks.delete(check) && checks.size === 0) this.#checks.delete(id);
    };
  }

  async #check(part: Part, budget: Budget): Promise<Outdated | null> {
    // The node may have stopped, and closed its store.
    if (this.#atomic.intents.isOver(budget) || this.#seemsToHold(part)) return null;
    const read = await this.#atomic.committed(part.key, budget);
    if (read.status !== "decided" || conditionsHold(part.operation, read.result.value)) return null;
    return { index: part.index, failure: conditionFailed(read.result.value) };
  }

  /**
   * An owner looks at its own row first, because gets would slow down the transaction that has the turn. The row may be
   * behind or have lost its round, so it proves nothing.
   */
  #seemsToHold({ key, operation }: Part): boolean {
    const r = this.#r;
    const layout = r.membership.layout();
    if (!(layout && routeOf(layout, key)?.owners.reads.includes(r.self))) return false;
    return conditionsHold(operation, valueSiblingOf(ownRow(r, key)) ?? NEVER_WRITTEN);
  }
}

function hasCondition({ operation: { ifMatch, ifNoneMatch, seenRevision } }: Part): boolean {
  return ifMatch !== null || ifNoneMatch !== null || seenRevision !== null;
}
