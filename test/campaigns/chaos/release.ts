/** The released program of a mixed cluster. */
import process from "node:process";
import {
  RELEASE_0_1,
  type ReleasedProgram,
  takeReleased,
} from "../../support/harness/released-program.ts";

/** What some nodes run instead of today's program. */
export interface Release {
  readonly commit: string;
  readonly program: ReleasedProgram;
  /** Whether it can take part in a rebalance. Such a release also has today's storage format. */
  readonly rebalances: boolean;
}

/** Exits without git's history. */
export function releaseOf(commit: string): Release | null {
  if (commit === "none") return null;
  const program = takeReleased(commit);
  if (program === null) {
    console.error(
      `Cannot run ${commit}: git or this commit is missing. Run it in a clone with history.`,
    );
    process.exit(1);
  }
  process.once("exit", () => program.remove());
  return { commit, program, rebalances: commit !== RELEASE_0_1 };
}
