/** What git knows about the product: whether it is committed, and how it has changed since the candidate. */
import { spawnSync } from "node:child_process";

/** What users get. Tests, benchmarks and docs are no part of it. */
const PRODUCT = ["src", "runtimes", "bin", "deploy", "package.json", "package-lock.json"];

export interface Commit {
  readonly hash: string;
  readonly subject: string;
}

/** The checks cannot go on. The message says what to do. */
export class HistoryError extends Error {}

export class History {
  readonly #root: string;

  constructor(root: string) {
    this.#root = root;
  }

  /** @throws HistoryError */
  head(): string {
    return this.#git("rev-parse", "HEAD").trim();
  }

  /** A result must belong to a commit that a reader can look up. @throws HistoryError */
  requireCommitted(): void {
    const changed = this.#git("status", "--porcelain", "--", ...PRODUCT).trimEnd();
    if (changed !== "") throw new HistoryError(`Commit these changes first:\n${changed}`);
  }

  /** The commits that have changed the product, oldest first. @throws HistoryError */
  since(candidate: string): Commit[] {
    const isAncestor = ["merge-base", "--is-ancestor", candidate, "HEAD"];
    if (spawnSync("git", isAncestor, { cwd: this.#root }).status !== 0) {
      throw new HistoryError(
        `The candidate ${candidate} is not in the history of HEAD. Check out a commit that follows it, or start again with --new-candidate`,
      );
    }
    return this.#git("log", "--reverse", "--format=%H %s", `${candidate}..HEAD`, "--", ...PRODUCT)
      .split("\n")
      .filter((line) => line !== "")
      .map((line) => {
        const end = line.indexOf(" ");
        return { hash: line.slice(0, end), subject: line.slice(end + 1) };
      });
  }

  /** The commit whose product a run tests now: the newest fix, or else the candidate. @throws HistoryError */
  tested(candidate: string): string {
    return this.since(candidate).at(-1)?.hash ?? candidate;
  }

  #git(...args: string[]): string {
    const options = { cwd: this.#root, encoding: "utf8" } as const;
    const { status, stdout, stderr, error } = spawnSync("git", args, options);
    if (status === 0) return stdout;
    throw new HistoryError(`The release checks need a git checkout: ${error ?? stderr.trim()}`);
  }
}
