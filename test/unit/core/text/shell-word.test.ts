import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { shellWord } from "../../../../src/core/text/shell-word.ts";

test("the shell reads a quoted text as one word, and runs none of it", () => {
  const texts = [
    "",
    "my data",
    "it's",
    "$(echo a)",
    "`echo a`",
    "a;echo b",
    "*",
    "~",
    "a\nb",
    "[::1]",
  ];
  const script = `printf '%s\\0' ${texts.map(shellWord).join(" ")}`;
  expect(execFileSync("sh", ["-c", script], { encoding: "utf8" }).split("\0")).toEqual([
    ...texts,
    "",
  ]);
});
