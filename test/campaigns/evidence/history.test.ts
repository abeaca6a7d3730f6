import { afterAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { History, HistoryError } from "./history.ts";

const directory = mkdtempSync(join(tmpdir(), "gyre-history-"));
afterAll(() => rmSync(directory, { recursive: true }));
const SETTINGS = ["user.name=Test", "user.email=test@example.com", "commit.gpgsign=false"];

/** A repository whose only commit is the candidate. */
function setUp() {
  const root = mkdtempSync(join(directory, "repository-"));
  const git = (...args: string[]): void => {
    const settings = SETTINGS.flatMap((setting) => ["-c", setting]);
    execFileSync("git", [...settings, ...args], { cwd: root, stdio: "ignore" });
  };
  const history = new History(root);
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  };
  const commit = (path: string, subject: string): string => {
    write(path, subject);
    git("add", "--all");
    git("commit", "--message", subject);
    return history.head();
  };
  git("init");
  return { history, git, write, commit, candidate: commit("src/a.ts", "Set the version") };
}

test("only commits that change the product follow the candidate", () => {
  const { history, commit, candidate } = setUp();
  commit("test/campaigns/evidence/record.jsonl", "Record some results");
  expect([history.since(candidate), history.tested(candidate)]).toEqual([[], candidate]);
  const fix = commit("runtimes/b.ts", "Fix a crash");
  const update = commit("package-lock.json", "Update a dependency");
  commit("docs/c.md", "Reword a page");
  expect(history.since(candidate)).toEqual([
    { hash: fix, subject: "Fix a crash" },
    { hash: update, subject: "Update a dependency" },
  ]);
  expect(history.tested(candidate)).toBe(update);
});

test("an edited or new file of the product must be committed, but no other", () => {
  const { history, write } = setUp();
  write("test/a.test.ts", "");
  history.requireCommitted();
  write("src/a.ts", "edited");
  write("deploy/new.yaml", "");
  expect(() => history.requireCommitted()).toThrow(/src\/a\.ts\n.*deploy/);
});

test("a candidate that was rewritten is refused, and so is a directory without git", () => {
  const { history, git, candidate } = setUp();
  git("commit", "--amend", "--message", "Another subject");
  expect(() => history.since(candidate)).toThrow("--new-candidate");
  expect(() => new History(join(directory, "missing")).head()).toThrow(HistoryError);
});
