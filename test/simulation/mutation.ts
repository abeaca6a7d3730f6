/**
 * Bugs to plant, one at a time, in a copy of the tree: a checker that has never failed proves nothing. Each text to be
 * replaced must occur exactly once, so that a mutation cannot rot in silence when the code moves on.
 */
import type { ScheduleName } from "./directed/run-schedule.ts";
import type { Profile } from "./profile.ts";

export interface Edit {
  readonly file: string;
  readonly find: string;
  /** It is run, and never compiled: types do not matter in it. */
  readonly replace: string;
}

export interface Mutation extends Edit {
  readonly name: string;
  /** Further places, such as a second guard of the same rule. */
  readonly also?: readonly Edit[];
  /** The directed schedule that catches it. Without one, random worlds are searched. */
  readonly schedule?: ScheduleName;
  /** Those random worlds: `full` unless given. */
  readonly profile?: Profile;
  /** It may make a seed run for ever. Of any other bug that is no catch: the machine may just be busy. */
  readonly hangs?: true;
}

export function editsOf(mutation: Mutation): readonly Edit[] {
  return [mutation, ...(mutation.also ?? [])];
}
