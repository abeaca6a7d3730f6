/** Keeps a data directory inside a project out of its commits: it holds the values and the cluster secret. */
import { readdirSync, writeFileSync } from "node:fs";
import { dirname, join, resolve, sep } from "node:path";
import process from "node:process";
import { keepOwnerOf } from "./directory-owner.ts";
import { replaceDurably } from "./replace-file.ts";

const IGNORE_FILE = ".gitignore";
/** What a node, a supervisor and `gyre dev` create, as git patterns. The nodes of `gyre dev` have their own file. */
const OWN_ENTRIES = [
  ...[IGNORE_FILE, "gyre.db*", "identity.*", "values", "high-water", "reserve", "secret", "lock"],
  ...["backups", "machine.json", "members", "supervisor", "drained"],
  ...["dev.json", "cluster-secret", "log"],
];

/**
 * Gives a directory below the current one a `.gitignore`, unless it has one. If the directory also holds files of the
 * project, that names only Gyre's, so that no work is left out of a commit.
 */
export function ignoreInGit(directory: string): void {
  try {
    if (!isBelowCurrent(directory)) return;
    const names = readdirSync(directory);
    if (names.includes(IGNORE_FILE)) return;
    const patterns = names.every(isOwn) ? ["*"] : OWN_ENTRIES.map((pattern) => `/${pattern}`);
    const lines = ["# Created by Gyre, whose data and secret do not belong in git.", ...patterns];
    const path = join(directory, IGNORE_FILE);
    replaceDurably(path, (temporary) =>
      writeFileSync(temporary, `${lines.join("\n")}\n`, { flag: "wx", mode: 0o600 }),
    );
    keepOwnerOf(directory, path);
  } catch {
    // A node must start on a full disk too. The next start tries again.
  }
}

function isBelowCurrent(directory: string): boolean {
  const current = process.cwd();
  // Services run in the root directory, which is no project.
  return current !== dirname(current) && resolve(directory).startsWith(current + sep);
}

function isOwn(name: string): boolean {
  return OWN_ENTRIES.some((pattern) =>
    pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern,
  );
}
