/** The sources of the last release, out of git's history: what today's must live beside, and whose data they must open. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gyreCommand, type Runtime } from "./dev-cluster.ts";

export const RELEASED_COMMIT = "07863ab";
const ROOT = fileURLToPath(new URL("../../", import.meta.url));

export interface ReleasedProgram {
  /** Of its sources, with a slash at the end. */
  readonly root: string;
  command(runtime: Runtime): readonly [string, ...string[]];
  remove(): void;
}

/** Null where git, or this commit, is not at hand: a source archive, a shallow clone. */
export function takeReleased(commit = RELEASED_COMMIT): ReleasedProgram | null {
  const git = (...args: string[]): Buffer =>
    execFileSync("git", ["-C", ROOT, ...args], {
      maxBuffer: 1 << 30,
      stdio: ["ignore", "pipe", "ignore"],
    });
  let archive: Buffer;
  try {
    archive = git("archive", "--format=tar", commit, "src", "runtimes", "package.json");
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
