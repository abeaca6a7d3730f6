import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { createFakePlatform } from "../../support/cli-platform.ts";

const DOCUMENT = readFileSync(new URL("../../../docs/reference/cli.md", import.meta.url), "utf8");

async function help(...argv: string[]): Promise<string> {
  const platform = createFakePlatform();
  await platform.run(...argv);
  return platform.outText();
}

function namesIn(text: string): readonly string[] {
  return [...text.matchAll(/^ {2}([a-z][a-z-]*) {2,}/gm)].map((match) => match[1] ?? "");
}

function flagsIn(text: string): readonly string[] {
  return text.match(/--[a-z][a-z-]*/g) ?? [];
}

test("docs/reference/cli.md names only commands and flags that --help lists", async () => {
  const commands = namesIn(await help("--help"));
  const headings = DOCUMENT.match(/(?<=^## )[a-z].*/gm) ?? [];
  const named = headings.flatMap((heading) => heading.split(", "));
  expect(named.length).toBeGreaterThan(20);
  expect(named.filter((name) => !commands.includes(name))).toEqual([]);

  const known: string[] = [];
  for (const command of commands) {
    const own = await help(command, "--help");
    const isGroup = own.includes(`USAGE  gyre ${command} <command>`);
    const texts = isGroup
      ? await Promise.all(namesIn(own).map((name) => help(command, name, "--help")))
      : [own];
    known.push(...texts.flatMap(flagsIn));
  }
  // Code blocks also have flags of other programs, and the end-to-end tests run them.
  const flags = flagsIn(DOCUMENT.replaceAll(/^```[\s\S]*?^```$/gm, ""));
  expect(flags.length).toBeGreaterThan(20);
  expect(flags.filter((flag) => !known.includes(flag))).toEqual([]);
});
