import assert from "node:assert/strict";
import type { SeededRandom } from "../../simulation/seeded-random.ts";

export type Bytes = Buffer<ArrayBuffer>;

/** A parser under test. No state may pass from one input to the next, or a seed would not replay alone. */
export interface Target {
  /** Valid inputs. The run fails unless each is accepted. */
  readonly samples: readonly Bytes[];
  /** Tokens of the format for the mutator to insert, with one character per byte. */
  readonly words: readonly string[];
  /** Makes half of the inputs, where most byte mutations would fail at the outermost syntax. */
  mutateStructure?(random: SeededRandom): Bytes;
  /** False for an input that could never reach the parser. It does not count, and another is drawn. */
  isDeliverable?(input: Bytes): boolean;
  /** True if the input is accepted, false if it is properly refused. Anything thrown is a finding. */
  check(input: Bytes, random: SeededRandom): boolean | Promise<boolean>;
}

export const REFUSED = Symbol("refused");

/** Turns the one kind of error that a parser is allowed to throw into a value. */
export function attempt<T>(
  allowed: abstract new (...args: never[]) => unknown,
  parse: () => T,
): T | typeof REFUSED {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof allowed)) throw error;
    if (error instanceof TypeError) assertDeliberate(error.message);
    return REFUSED;
  }
}

/** Some parsers refuse with a TypeError, which the engine also throws for a bug. */
export function assertDeliberate(message: string): void {
  assert.doesNotMatch(
    message,
    /Cannot (?:read prop|convert)|is not (?:a function|an object|iterable)/,
  );
}
