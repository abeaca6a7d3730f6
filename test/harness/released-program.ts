/** Extracts the sources of a release from git history, so that tests can run it beside today's program. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gyreCommand, type Runtime } from "./dev-cluster.ts";

/** Version 0.1.0, storage format 2: no access tokens, and large values are stored in the database. */
export const RELEASE_0_1 = "07863ab";
/** Version 0.2.0, storage format 4. */
export const RELEASE_0_2 = "4469833";
/** The first release with atomic keys, counters and watch. Storage format 5, once a namespace has a kind. */
export const RELEASE_KINDS = "6917e790";
/** Version 0.3.0, with partition keys and limits. Storage format 6, once a namespace has a partition key. */
export const RELEASE_0_3 = "9f30aa9a";
/** Oldest first. */
export const RELEASES = [RELEASE_0_1, RELEASE_0_2, RELEASE_KINDS, RELEASE_0_3] as const;
const ROOT = fileURLToPath(new URL("../../", import.meta.url));

export interface ReleasedProgram {
  /** The directory of its sources, with a trailing slash. */
  readonly root: string;
  command(runtime: Runtime): readonly [string, ...string[]];
  remove(): void;
}

/**
 * Returns null if git or the commit is missing, as in a source archive or a shallow clone. `more`: further paths to
 * extract.
 */
export function takeReleased(commit = RELEASE_0_1, ...more: string[]): ReleasedProgram | null {
  const git = (...args: string[]): Buffer =>
    execFileSync("git", ["-C", ROOT, ...args], {
      maxBuffer: 1 << 30,
      stdio: ["ignore", "pipe", "ignore"],
    });
  let archive: Buffer;
  try {
    archive = git("archive", "--format=tar", commit, "src", "runtimes", "package.json", ...more);
  } catch {
    return null;
  }
  const root = `${mkdtempSync(join(tmpdir(), "gyre-released-"))}/`;
  execFileSync("tar", ["-x", "-C", root], { input: archive });
  symlinkSync(`${ROOT}node_modules`, `${root}node_modules`);
  return {
    root,
    command: (runtime) => gyreCommand(runtime, root),
    remove: () => rmSync(root, { recursive: true, force: true }),
  };
}
