/**
 * Finds the moment from which an atomic key is linearizable again after an undetectable loss: all its owners hold one
 * ballot, of a term that no disk had seen before the loss. No forgotten promise or vote can then decide anything.
 */
import { ballotOf, promiseOf, termOf, valueSiblingOf } from "../../../src/core/atomic/columns.ts";
import type { CausalRecord, Sibling } from "../../../src/core/records/version.ts";
import type { KeyState } from "../key-state.ts";

export interface Recovery {
  /** A true wall time. */
  readonly atMs: number;
  /** The value or tombstone that the key goes on from. */
  readonly value: Sibling;
}

export class Recoveries {
  /** Only for keys that have had no loss since. */
  readonly found = new Map<KeyState, Recovery>();
  readonly #highestTerms = new Map<KeyState, number>();
  /** The highest term before the key's last loss, and the ballot that each node has committed since. */
  readonly #losses = new Map<KeyState, { term: number; ballots: Map<number, number> }>();

  lost(key: KeyState): void {
    this.found.delete(key);
    this.#losses.set(key, { term: this.#highestTerms.get(key) ?? 0, ballots: new Map() });
  }

  committed(node: number, key: KeyState, record: CausalRecord, atMs: number): void {
    this.#highestTerms.set(key, Math.max(this.#highestTerms.get(key) ?? 0, promiseOf(record)));
    const [loss, ballot, value] = [this.#losses.get(key), ballotOf(record), valueSiblingOf(record)];
    if (loss === undefined || value === undefined || termOf(ballot) <= loss.term) return;
    loss.ballots.set(node, ballot);
    if (key.owners.some((owner) => loss.ballots.get(owner) !== ballot)) return;
    this.#losses.delete(key);
    this.found.set(key, { atMs, value });
  }
}
