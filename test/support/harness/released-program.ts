/** Extracts the sources of a release from git history, so that tests can run it beside today's program. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gyreCommand, type Runtime } from "./dev-cluster.ts";
import { COMMITS, commitOf, PREVIOUS_RELEASE } from "./versions.ts";

export const RELEASE_0_1 = COMMITS["0.1.0"];
export const RELEASE_0_2 = COMMITS["0.2.0"];
export const RELEASE_KINDS = COMMITS["0.2.0+watch"];
export const RELEASE_0_3 = COMMITS["0.3.0"];
export const RELEASE_0_4 = COMMITS["0.4.0"];
export const RELEASE_0_5 = COMMITS["0.5.0"];
export const RELEASE_0_6 = COMMITS["0.6.0"];
/** The commits of all releases, oldest first. */
export const RELEASES = Object.values(COMMITS);
const ROOT = fileURLToPath(new URL("../../../", import.meta.url));

export interface ReleasedProgram {
  /** The directory of its sources, with a trailing slash. */
  readonly root: string;
  command(runtime: Runtime): readonly [string, ...string[]];
  remove(): void;
}

/**
 * Takes a version or a commit, by default the previous release. Returns null if git or the commit is missing, as in a source archive or a shallow clone.
 * `more`: further paths to extract.
 * @throws Error instead if REQUIRE_HISTORY or CI is set, where a skipped test would go unnoticed.
 */
export function takeReleased(
  release: string = PREVIOUS_RELEASE,
  ...more: string[]
): ReleasedProgram | null {
  const commit = commitOf(release);
  const git = (...args: string[]): Buffer =>
    execFileSync("git", ["-C", ROOT, ...args], {
      maxBuffer: 1 << 30,
      stdio: ["ignore", "pipe", "ignore"],
    });
  let archive: Buffer;
  try {
    archive = git("archive", "--format=tar", commit, "src", "runtimes", "package.json", ...more);
  } catch (cause) {
    if (!(process.env["REQUIRE_HISTORY"] || process.env["CI"])) return null;
    throw new Error(`Cannot take ${release} from the git history: use a full clone`, { cause });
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

/**
 * For the suites of the client: with E2E_RELEASED=VERSION, their nodes are those of that release. Call `remove` at the end.
 * @throws Error if the release is not in the git history.
 */
export function nodesOfClientSuite(): { program?: () => readonly string[]; remove(): void } {
  const version = process.env["E2E_RELEASED"];
  if (!version) return { remove: () => undefined };
  const released = takeReleased(version);
  if (released === null) throw new Error(`Cannot take ${version} from the git history`);
  return { program: () => released.command("node"), remove: released.remove };
}
