/** Keeps a data directory or a backup out of the commits of a project: it holds the values, and perhaps a secret. */
import { readdirSync, writeFileSync } from "node:fs";
import { dirname, join, resolve, sep } from "node:path";
import process from "node:process";
import { keepOwnerOf } from "./directory-owner.ts";
import { replaceDurably } from "./replace-file.ts";

const IGNORE_FILE = ".gitignore";
/** What a node, a supervisor and `gyre dev` create, as git patterns. The nodes of `gyre dev` have their own file. */
const DATA_ENTRIES = [
  ...["gyre.db*", "identity.*", "values", "high-water", "reserve", "secret", "lock"],
  ...["backups", "machine.json", "members", "supervisor", "drained"],
  ...["dev.json", "cluster-secret", "log"],
];

/**
 * Gives a directory below the current one a `.gitignore`, unless it has one. If the directory also holds files of the
 * project, that names only `entries`, so that no work is left out of a commit.
 */
export function ignoreInGit(directory: string, entries: readonly string[] = DATA_ENTRIES): void {
  try {
    if (!isBelowCurrent(directory)) return;
    const names = readdirSync(directory);
    if (names.includes(IGNORE_FILE)) return;
    const own = [IGNORE_FILE, ...entries];
    const isAllOwn = names.every((name) => isAmong(own, name));
    const patterns = isAllOwn ? ["*"] : own.map((pattern) => `/${pattern}`);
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

function isAmong(patterns: readonly string[], name: string): boolean {
  return patterns.some((pattern) =>
    pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern,
  );
}
