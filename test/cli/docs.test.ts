import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { createFakePlatform } from "../support/cli-platform.ts";

const DOCUMENT = readFileSync(new URL("../../docs/reference/cli.md", import.meta.url), "utf8");
/** Options of serve have a page of their own, and a test of their own in config.test.ts. */
const ELSEWHERE = ["serve"];
/** Explained by `--help` alone: they say what they do. */
const PLAIN = [
  "--help",
  "--quiet",
  "--limit",
  "--start",
  "--end",
  "--reverse",
  "--expires",
  "--r",
  "--w",
];

async function help(...argv: string[]): Promise<string> {
  const platform = createFakePlatform();
  await platform.run(...argv);
  return platform.outText();
}

function namesIn(text: string): readonly string[] {
  return [...text.matchAll(/^ {2}([a-z]+) {2,}/gm)].map((match) => match[1] ?? "");
}

test("docs/reference/cli.md has a heading for every command and names every flag", async () => {
  const commands = namesIn(await help("--help"));
  expect(commands.length).toBe(26);
  const headings = DOCUMENT.split("\n").filter((line) => line.startsWith("## "));
  for (const command of commands) {
    expect(headings.some((line) => line.slice(3).split(", ").includes(command))).toBe(true);
    if (ELSEWHERE.includes(command)) continue;
    const own = await help(command, "--help");
    const isGroup = own.includes(`USAGE  gyre ${command} <command>`);
    const texts = isGroup
      ? await Promise.all(namesIn(own).map((name) => help(command, name, "--help")))
      : [own];
    const flags = texts.flatMap((text) =>
      [...text.matchAll(/^ *(?:-\w, )?(--[a-z-]+)/gm)].map((match) => match[1] ?? ""),
    );
    expect(flags).toContain("--help");
    const missing = flags.filter((flag) => !PLAIN.includes(flag) && !DOCUMENT.includes(`${flag}`));
    expect([command, missing]).toEqual([command, []]);
  }
});
