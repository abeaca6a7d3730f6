import { afterEach, beforeEach, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { ignoreInGit } from "../../../runtimes/system/git-ignore.ts";

let root: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "gyre-ignore-"));
  mkdirSync(join(root, "app/data"), { recursive: true });
});
afterEach(() => rmSync(root, { recursive: true }));

/** The text of the `.gitignore` in `app/data` afterwards. A test's thread may be unable to change its directory. */
function ignoreFrom(current: string): string | null {
  const { cwd } = process;
  process.cwd = () => current;
  try {
    ignoreInGit(join(root, "app/data"));
  } finally {
    process.cwd = cwd;
  }
  const path = join(root, "app/data/.gitignore");
  return existsSync(path) ? readFileSync(path, "utf8") : null;
}

test("a directory that has only a node's files ignores everything", () => {
  for (const name of ["gyre.db-wal", "identity.json"])
    writeFileSync(join(root, "app/data", name), "");
  expect(ignoreFrom(root)).toMatch(/^#.*\n\*\n$/);
});

test("only a directory below the current one gets the file, and none below the root", () => {
  for (const name of ["app/data", "app/data/values", "app/da", "other"])
    expect(ignoreFrom(join(root, name))).toBeNull();
  expect(ignoreFrom("/")).toBeNull();
});

test("an existing file is kept", () => {
  writeFileSync(join(root, "app/data/.gitignore"), "mine");
  expect(ignoreFrom(root)).toBe("mine");
});

test("a file that cannot be written does not fail the start", () => {
  mkdirSync(join(root, "app/data/.gitignore.new"));
  expect(ignoreFrom(root)).toBeNull();
});
