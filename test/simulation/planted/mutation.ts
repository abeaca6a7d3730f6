/**
 * A bug to plant in a copy of the tree, because a checker that has never failed proves nothing. Each `find` text must
 * occur exactly once, so that a mutation cannot silently stop applying when the code changes.
 */
import type { ScheduleName } from "../directed/run-schedule.ts";
import type { FoundingName } from "../founding/run-founding.ts";
import type { Profile } from "../profile.ts";

export interface Edit {
  readonly file: string;
  readonly find: string;
  /** This code is run but never type-checked. */
  readonly replace: string;
}

export interface Mutation extends Edit {
  readonly name: string;
  /** The rule that it breaks, unless the name says so. */
  readonly rule?: string;
  /** The checker that is meant to catch it. A violation of any other counts too. */
  readonly checker?: string;
  /** Further edits, such as one for a second guard of the same rule. */
  readonly also?: readonly Edit[];
  /** The directed schedule that catches it. Without one, random worlds are searched. */
  readonly schedule?: ScheduleName;
  /** The world of founders that catches it, instead of either. */
  readonly founding?: FoundingName;
  /** The scenario of crash points in a checkpoint (checkpoints/scenarios.ts) that catches it, instead of those. */
  readonly checkpoint?: string;
  /** The profile of those worlds. Defaults to `full`. */
  readonly profile?: Profile;
  /** Those worlds all have partition keys. By default none has. */
  readonly partitionKeys?: true;
  /** A seed that has caught it. It is tried first, and the search goes on if the code has changed its world. */
  readonly seed?: number;
  /** The bug may make a seed hang. For other bugs a timeout is not a catch, because the machine may just be busy. */
  readonly hangs?: true;
}

export function editsOf(mutation: Mutation): readonly Edit[] {
  return [mutation, ...(mutation.also ?? [])];
}
