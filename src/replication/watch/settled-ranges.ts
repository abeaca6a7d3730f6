/**
 * How far each source's rows of a range are known to be on a majority (rule 29 of docs/internals/watch.md).
 *
 * A state that has reached its first mark has confirmed every row up to its positions, by a read or by rule 24. A dead
 * one among those is *settled*: no later read can return less. So later states need not hear of it again.
 */
import { byteString } from "../../core/base/bytes.ts";
import type { KeyRange } from "../../core/base/key-range.ts";
import { BoundedMap } from "../../core/collections/bounded-map.ts";
import type { SourcePosition } from "./changes-message.ts";
import type { Owners } from "./coverage.ts";
import type { Follower } from "./follower.ts";
import { databaseTagOf, type Position } from "./position.ts";

/** More: the oldest is forgotten, and its next state names every dead key again. */
const RANGES_MAX = 256;

export class Settled {
  readonly #positions: ReadonlyMap<string, Position>;
  readonly #step: number;
  readonly #generation: number;

  /** @param positions by node tag. */
  constructor(positions: ReadonlyMap<string, Position>, { step, layout }: Owners) {
    this.#positions = positions;
    this.#step = step;
    this.#generation = layout.document.generation;
  }

  /** Null if nothing is settled at this source's present database, or the owners have changed since. */
  at({ nodeTag, position }: Follower, { step, layout }: Owners): SourcePosition | null {
    if (step !== this.#step || layout.document.generation !== this.#generation) return null;
    const known = this.#positions.get(nodeTag);
    if (position === null || known?.databaseTag !== databaseTagOf(position.database)) return null;
    return { database: position.database, sequence: known.sequence };
  }
}

export class SettledRanges {
  readonly #ranges = new BoundedMap<string, Settled>(RANGES_MAX);

  of(range: KeyRange): Settled | null {
    return this.#ranges.get(nameOf(range)) ?? null;
  }

  /** REQUIRES: they are the positions of a state's first mark. Those of an id may be forged. */
  note(range: KeyRange, settled: Settled): void {
    this.#ranges.delete(nameOf(range));
    this.#ranges.set(nameOf(range), settled);
  }
}

function nameOf({ namespace, start, end }: KeyRange): string {
  return JSON.stringify([namespace, byteString(start), end && byteString(end)]);
}
