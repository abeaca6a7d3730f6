/** The metrics, log events, error codes, commands and flags in the docs must exist. test/e2e runs the examples. */
import { describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { generatePages } from "../../../scripts/build/reference/pages.ts";
import { createClient } from "../../../src/client/client.ts";
import { resolveServeConfig } from "../../../src/config/config.ts";
import { findUnknownVariables } from "../../../src/config/config-names.ts";
import { SERVE_OPTION_KEYS } from "../../../src/config/config-options.ts";
import { PROBLEM_CODES } from "../../../src/http/message/problem.ts";
import { createFakePlatform } from "../../support/cli-platform.ts";
import { COMMITS, PREVIOUS_RELEASE } from "../../support/harness/versions.ts";

const ROOT = resolve(import.meta.dirname, "../../..");
const PAGES = filesIn("docs", ".md");
const MANUAL = ["README.md", "CONTRIBUTING.md", "deploy/README.md", ...PAGES];
const SOURCE = [...filesIn("src", ".ts"), ...filesIn("runtimes", ".ts")].map(text).join("\n");

function filesIn(folder: string, ending: string): string[] {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(ending))
    .map((name) => `${folder}/${name}`);
}

function text(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

/** The source spells some metric names in full, and builds others from a prefix and a subject. */
function isMetric(series: string): boolean {
  const name = series.replace(/_seconds_bucket$/, "_seconds");
  const subject = name.replace(/^gyre_(?:anti_entropy_|peer_)?/, "").replace(/_total$/, "");
  const whole = name.replace(/^gyre_/, "").replace(/_total$/, "");
  return [name, whole, subject].some((each) => SOURCE.includes(`"${each}"`));
}

describe("the pages", () => {
  test("that are generated match the code", async () => {
    const stale = [...(await generatePages())]
      .filter(([path, generated]) => text(path) !== generated)
      .map(([path]) => `${path} is stale: run \`npm run build:reference\``);
    expect(stale).toEqual([]);
  });

  test("list every method of the client", () => {
    const client = createClient({ endpoints: "http://127.0.0.1:7070" });
    // `time` is for the adapters, and not in the type `GyreClient`.
    const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(client)).filter(
      (name) => !["constructor", "time", "origin"].includes(name),
    );
    const [, rest = ""] = text("docs/guides/client.md").split("| to | call |");
    const [table = ""] = rest.split("\n\n");
    expect(methods.length).toBeGreaterThan(20);
    expect(methods.filter((name) => !table.includes(`\`${name}(`))).toEqual([]);
  });

  test("name only metrics that exist", () => {
    const names = PAGES.flatMap((page) => text(page).match(/\bgyre_[a-z_]+/g) ?? []);
    expect(names.length).toBeGreaterThan(20);
    expect(names.filter((name) => !isMetric(name))).toEqual([]);
  });

  test("explain only log events that exist", () => {
    const words = text("docs/reference/log-events.md");
    const alerts = text("docs/operations/alerts.md").match(/\blog `[^|]+/g) ?? [];
    const rows = words.match(/^\| `[^|]+/gm) ?? [];
    const names = [...alerts, ...rows].flatMap((row) => row.match(/`[a-z]+(?:-[a-z]+)+`/g) ?? []);
    expect(names.length).toBeGreaterThan(40);
    expect(names.filter((name) => !SOURCE.includes(`"${name.slice(1, -1)}"`))).toEqual([]);
  });

  test("map each released name with an older word in the glossary", () => {
    const older =
      /^(?:units?|waves?|left_overs?|electors?|doubts?|doubtful|stand_in|aside|shelf|turns|room|answers?)$/;
    const hasOlderWord = (name: string) =>
      name
        .replaceAll(/(?<=[a-z])(?=[A-Z])|-/g, "_")
        .toLowerCase()
        .match(/left_overs?|stand_in|[a-z]+/g)
        ?.some((word) => older.test(word));
    const names = new Set(
      text(`test/fixtures/released/${COMMITS[PREVIOUS_RELEASE]}.names.txt`).match(/[\w-]+/g),
    );
    const glossary = text("docs/reference/glossary.md");
    const kept = [...names].filter(hasOlderWord);
    expect(kept.length).toBeGreaterThan(40);
    expect(kept.filter((name) => !new RegExp(`\`${name}/?\``).test(glossary))).toEqual([]);
  });

  test("say what to do about each error code", () => {
    const rows = text("docs/reference/api.md").match(/^\| \d{3} \| .+$/gm) ?? [];
    const missing = Object.entries(PROBLEM_CODES).filter(
      ([code, { status }]) =>
        !rows.some((row) => row.startsWith(`| ${status} |`) && row.includes(`\`${code}\``)),
    );
    expect(missing).toEqual([]);
  });

  test("show only valid options of `gyre serve`", () => {
    const commands = PAGES.flatMap((page) =>
      [...text(page).matchAll(/^(?:\$ )?gyre serve((?:.*\\\n)*.*)$/gm)].map(
        ([, line = ""]) => line,
      ),
    );
    expect(commands.length).toBeGreaterThan(1);
    for (const command of commands) {
      const flags = [...command.matchAll(/--([a-z-]+) ([^\s\\]+)/g)].map(([, name = "", value]) => [
        name.replaceAll(/-([a-z])/g, (_, letter: string) => letter.toUpperCase()),
        value,
      ]);
      const names: readonly string[] = SERVE_OPTION_KEYS;
      expect(flags.filter(([name = ""]) => !names.includes(name))).toEqual([]);
      const config = resolveServeConfig({
        flags: Object.fromEntries(flags),
        environment: {},
        file: null,
      });
      expect(config.node.region).toBe("eu");
    }
  });

  test("name only environment variables that are read", () => {
    const names = MANUAL.flatMap((page) => text(page).match(/\bGYRE_[A-Z0-9_]+/g) ?? []);
    const known = names.map((name) => [name, "x"]);
    expect(known.length).toBeGreaterThan(40);
    expect(findUnknownVariables(Object.fromEntries(known))).toEqual([]);
  });

  test("name only commands and flags that exist", async () => {
    const named = MANUAL.filter((page) => !page.startsWith("docs/internals/protocol/")).flatMap(
      commandsIn,
    );
    expect(named.length).toBeGreaterThan(50);
    const found = await Promise.all(named.map(commandExists));
    expect(named.filter((_, index) => !found[index])).toEqual([]);
  });
});

/** Each `gyre ...` and `node FILE` in a sentence or a table. commands.test.ts checks each `npm run ...`. */
function commandsIn(page: string): readonly string[][] {
  const spans = text(page)
    .replaceAll(/^```[\s\S]*?^```$/gm, "")
    .matchAll(/`([^`\n]+)`/g);
  return [...spans]
    .map(([, span = ""]) => span.replace(/^npx (?=gyre )/, "").split(" "))
    .filter(([program, word = ""]) =>
      program === "gyre" ? /^[a-z]/.test(word) : program === "node",
    );
}

/** The output of `gyre help` by command; null for an unknown command. */
const helps = new Map<string, Promise<string | null>>();

function helpOf(command: string): Promise<string | null> {
  const platform = createFakePlatform();
  const help =
    helps.get(command) ??
    platform
      .run("help", ...command.split(" "))
      .then((code) => (code === 0 ? platform.outText() : null));
  helps.set(command, help);
  return help;
}

async function commandExists([program, name = "", ...rest]: readonly string[]): Promise<boolean> {
  if (program === "node") return name === "--test" || existsSync(join(ROOT, name));
  // A subcommand has its own help text.
  const help = (await helpOf([name, ...rest.slice(0, 1)].join(" "))) ?? (await helpOf(name));
  return help !== null && rest.every((word) => !word.startsWith("--") || help.includes(word));
}
