/** The npm scripts, and the benchmarks and campaigns of scripts/check/commands.mjs. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { signalChild } from "../../../runtimes/system/signal-process.ts";
import { BENCHMARKS, CAMPAIGNS } from "../../../scripts/check/commands.mjs";

const ROOT = resolve(import.meta.dirname, "../../..");
const NODE = join(ROOT, "node_modules/.bin/node");
const REGISTRIES = { bench: BENCHMARKS, campaign: CAMPAIGNS };
const SCRIPTS: Record<string, string> = JSON.parse(text("package.json")).scripts;

function text(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

function filesIn(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true })
    .filter(({ name }) => name !== "node_modules" && !/^\.(?:cache|wrangler)$/.test(name))
    .flatMap((entry) => {
      const path = `${folder}/${entry.name}`;
      return entry.isDirectory() ? filesIn(path) : [path];
    });
}

/** The files of bench/ and test/ that a person starts: they have a command line, or no other file imports or starts them. */
function findPrograms(): string[] {
  const sources = [...filesIn("bench"), ...filesIn("test")].filter((path) => path.endsWith(".ts"));
  const used = new Set(
    [...sources, "vitest.config.ts"].flatMap((path) =>
      // A path at the end of a string, from the file's own folder or from the root.
      (text(path).match(/(?<=["}])[\w./-]+\.ts(?=["`])/g) ?? []).flatMap((name) => [
        join(dirname(path), name),
        name,
      ]),
    ),
  );
  return sources
    .filter((path) => !/(?:\.test|\.check|\.d|-child)\.ts$/.test(path))
    .filter(
      (path) =>
        basename(path) === "main.ts" ||
        text(path).includes("await readCommandLine(") ||
        !used.has(path),
    );
}

describe("the registry", () => {
  const registered = [...Object.values(BENCHMARKS), ...Object.values(CAMPAIGNS)].map(
    ({ command }) => command.at(-1) ?? "",
  );

  test("names only files that exist, each once", () => {
    expect(registered.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
    expect(new Set(registered).size).toBe(registered.length);
  });

  test("has every benchmark and campaign", () => {
    // The release checks, the work budget, and the generators of fixtures and pictures.
    const others =
      /^test\/(?:campaigns\/(?:evidence|work)\/|support\/released\/make-|unit\/dashboard\/screenshot)/;
    // The conformance checks need packages of their own, so their command is the script that installs those.
    const reached = registered.map((path) =>
      path === "scripts/check/conformance.mjs" ? "test/campaigns/conformance/main.ts" : path,
    );
    const programs = findPrograms().filter((path) => !others.test(path));
    expect(programs.sort()).toEqual(reached.sort());
  });
});

describe("the pages and the sources", () => {
  // The changelog names the scripts of earlier releases, and so does the record of their checks.
  const files = ["docs", "deploy", "bench", "test", "scripts", "src", "runtimes", ".ci", ".github"]
    .flatMap(filesIn)
    .concat("README.md", "CONTRIBUTING.md", "SECURITY.md")
    .filter((path) => !/\.(?:png|br|jsonl)$/.test(path));

  function unknownIn(pattern: RegExp, exists: (match: string[]) => boolean): string[] {
    const found = files.flatMap((path) =>
      [...text(path).matchAll(pattern)].map((match) => ({ path, match })),
    );
    expect(found.length).toBeGreaterThan(50);
    return found
      .filter(({ match }) => !exists(match))
      .map(({ path, match }) => `${path}: ${match[0]}`);
  }

  test("name only npm scripts that exist", () => {
    const pattern = /\bnpm\s+run\s+(?:--silent\s+)?([a-z][\w-]*(?::[\w-]+)?)/g;
    expect(unknownIn(pattern, ([, name = ""]) => Object.hasOwn(SCRIPTS, name))).toEqual([]);
  });

  test("name only benchmarks and campaigns that exist", () => {
    const pattern = /\b(bench|campaign)\s+--\s+([a-z-][\w-]*(?::[\w-]+)?)/g;
    const exists = ([, script, name = ""]: string[]) =>
      name === "--help" || Object.hasOwn(script === "bench" ? BENCHMARKS : CAMPAIGNS, name);
    expect(unknownIn(pattern, exists)).toEqual([]);
  });

  test("say after which change to run each campaign", () => {
    const [, section = ""] = text("CONTRIBUTING.md").split("## What to run after a change");
    const [, , ...rows] = section.match(/^\|.+/gm) ?? [];
    const spans = rows.flatMap((row) => row.split("|")[2]?.match(/`[^`]+`/g) ?? []);
    const names = new Set(spans.map((span) => span.slice(1, -1).split(" ")[0]));
    expect([...names].sort()).toEqual(Object.keys(CAMPAIGNS).sort());
  });
});

describe.each(Object.entries(REGISTRIES))("the script %s", (script, commands) => {
  function run(...args: string[]): { status: number | null; stdout: string; stderr: string } {
    const [, ...words] = (SCRIPTS[script] ?? "").split(" ");
    return spawnSync(NODE, [...words, ...args], { cwd: ROOT, encoding: "utf8" });
  }

  test("lists its names when it is given none, or --help", () => {
    for (const { status, stdout } of [run(), run("--help")]) {
      const rows = [...stdout.matchAll(/^ {2}(\S+) +(.+)$/gm)].map((row) => row.slice(1));
      expect(rows).toEqual(Object.entries(commands).map(([name, { what }]) => [name, what]));
      expect(status).toBe(0);
    }
  });

  test.each(["unknown", "constructor", "--runtime"])("refuses the name %s", (name) => {
    const { status, stdout, stderr } = run(name);
    expect({ status, stdout }).toEqual({ status: 2, stdout: "" });
    expect(stderr.split("\n")[0]).toContain(name);
  });
});

describe("a campaign", () => {
  /** Stands in for the campaign `churn`. It exits with the code that it is given, or waits for a signal. */
  const PROGRAM = `
    const args = process.argv.slice(2);
    process.on("SIGINT", () => process.exit(9));
    console.log(JSON.stringify({ args, execArgv: process.execArgv, path: process.env.PATH }));
    if (args[0] === "--exit") process.exitCode = Number(args[1]);
    else setTimeout(() => {}, 30_000);`;
  let clone: string;

  beforeAll(() => {
    clone = realpathSync(mkdtempSync(join(tmpdir(), "gyre-commands-")));
    const program = "test/campaigns/churn.ts";
    const scripts = ["commands", "run-command"].map((name) => `scripts/check/${name}.mjs`);
    for (const path of [program, ...scripts]) cpSync(join(ROOT, path), join(clone, path));
    writeFileSync(join(clone, program), PROGRAM);
    for (const folder of ["build", "packages"]) mkdirSync(join(clone, "scripts", folder));
    writeFileSync(join(clone, "scripts/build/generate.mjs"), "export function generate() {}");
    const installed = JSON.stringify({ root: clone, bin: dirname(NODE), node: NODE });
    writeFileSync(
      join(clone, "scripts/packages/ensure.mjs"),
      `export const ensureInstalled = async () => (${installed});`,
    );
  });

  afterAll(() => rmSync(clone, { recursive: true }));

  function argsOf(...flags: string[]): string[] {
    return [join(clone, "scripts/check/run-command.mjs"), "campaign", "churn", ...flags];
  }

  test("gets its flags, Node's flags and the pinned programs, and decides the exit code", () => {
    const flags = ["--exit", "7", "two words", "--help"];
    const { status, stdout, stderr } = spawnSync(NODE, argsOf(...flags), {
      env: { PATH: "/bin" },
      encoding: "utf8",
    });
    expect({ status, stderr }).toEqual({ status: 7, stderr: "" });
    expect(JSON.parse(stdout)).toEqual({
      args: flags,
      execArgv: ["--v8-pool-size=1"],
      path: `${dirname(NODE)}:/bin`,
    });
  });

  test.each([
    ["SIGINT", [9, null]],
    ["SIGTERM", [null, "SIGTERM"]],
    ["SIGHUP", [null, "SIGHUP"]],
  ] as const)("gets %s, and its end is passed on", async (signal, end) => {
    const child = spawn(NODE, argsOf(), { stdio: ["ignore", "pipe", "inherit"] });
    await once(child.stdout, "data");
    signalChild(child, signal);
    expect(await once(child, "close")).toEqual([...end]);
  });
});
