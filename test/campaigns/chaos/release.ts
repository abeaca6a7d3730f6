/** The released program of a mixed cluster. */
import process from "node:process";
import { type ReleasedProgram, takeReleased } from "../../support/harness/released-program.ts";
import { commitOf } from "../../support/harness/versions.ts";

/** What some nodes run instead of today's program. */
export interface Release {
  readonly commit: string;
  readonly program: ReleasedProgram;
}

/** Exits without git's history. */
export function releaseOf(version: string): Release | null {
  if (version === "none") return null;
  const program = takeReleased(version);
  if (program === null) {
    console.error(
      `Cannot run ${version}: git or its commit is missing. Run it in a clone with history.`,
    );
    process.exit(1);
  }
  process.once("exit", () => program.remove());
  return { commit: commitOf(version), program };
}
