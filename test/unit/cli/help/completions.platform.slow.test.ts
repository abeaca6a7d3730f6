/** Completion in real shells. The zsh and fish tests are skipped where those are not installed. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createFakePlatform } from "../../../support/cli-platform.ts";
import { type TemporaryDirectory, temporaryDirectory } from "../../../support/sqlite-drivers.ts";

let temporary: TemporaryDirectory;

beforeAll(async () => {
  temporary = temporaryDirectory();
  mkdirSync(join(temporary.path, "data-directory"));
  for (const [shell, name] of Object.entries({
    bash: "gyre.bash",
    zsh: "_gyre",
    fish: "gyre.fish",
  })) {
    const platform = createFakePlatform();
    expect(await platform.run("completions", shell)).toBe(0);
    writeFileSync(join(temporary.path, name), platform.out());
  }
});
afterAll(() => temporary.remove());

function run(shell: string, ...args: string[]): string {
  const { stdout, stderr } = spawnSync(shell, args, { cwd: temporary.path, encoding: "utf8" });
  expect(stderr).toBe("");
  return stdout;
}

function isMissing(shell: string): boolean {
  return spawnSync(shell, ["-c", "true"]).error !== undefined;
}

/** The typed text, and the word that Tab completes. */
const CASES = [
  ["gyre sta", "status"],
  ["gyre get k --cons", "--consistency"],
  ["gyre get k --consistency lo", "local-quorum"],
  ["gyre verify data-", "data-directory"],
  ["gyre put k --file data-", "data-directory"],
  ["gyre bench --work", "--workload"],
  ["gyre completions f", "fish"],
  ["gyre quarantine dr", "drop"],
] as const;

describe("bash", () => {
  test.each(CASES)("completes %j by %j", (typed, word) => {
    const script = `source gyre.bash; COMP_WORDS=(${typed}); COMP_CWORD=$((\${#COMP_WORDS[@]} - 1)); _gyre; echo "\${COMPREPLY[*]}"`;
    expect(run("bash", "-c", script).trim()).toBe(word);
  });
});

describe.skipIf(isMissing("fish"))("fish", () => {
  test.each(CASES)("completes %j by %j", (typed, word) => {
    const out = run("fish", "--no-config", "-c", `source gyre.fish; complete -C '${typed}'`);
    expect(out.split("\n").map((line) => line.split("\t")[0]?.replace(/\/$/, ""))).toEqual([
      word,
      "",
    ]);
  });
});

describe.skipIf(isMissing("zsh"))("zsh", () => {
  // Uses zsh's own pseudo-terminal. One key sends Tab and Return, because Tab does nothing if Return is already queued.
  const TERMINAL = `
zmodload zsh/zpty
zpty shell zsh -f -i
zpty -w shell 'PS1=; fpath=($PWD $fpath); autoload -Uz compinit; compinit -D -u
tab-return() { zle expand-or-complete; zle accept-line }; zle -N tab-return; bindkey "^X" tab-return
gyre() { print "<$*>" }; print rea""dy'
zpty -r shell seen '*ready*'
zpty -w -n shell "$1"$'\\x18'
zpty -r shell seen '*<*>*'
print -r -- "$seen"
zpty -d shell`;

  test.each(CASES.slice(0, 3))("completes %j by %j at the first Tab", (typed, word) => {
    const [, given = ""] = /<(.*)>/.exec(run("zsh", "-f", "-c", TERMINAL, "zsh", typed)) ?? [];
    expect(given.trim().split(" ").at(-1)?.replace(/\/$/, "")).toBe(word);
  });
});
