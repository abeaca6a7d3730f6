/**
 * Runs the commands of docs/development/benchmarks.md, one after another, and prints how long each took.
 *
 *     npm run bench -- all [--out DIR] [--only peers,watch] [--skip capacity] [--list]
 *
 * The folder gets each command's tables in `NAME.md`, and its progress and errors in `NAME.log`. A second run repeats
 * only the commands that failed or did not finish, so choose a new folder to measure again. Exits with 1 if one fails.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { CliError, usageError } from "../../src/program/platform/errors.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { row } from "../usual.ts";
import { commandsIn, fileOf, type Result, resultsIn, runSeries } from "./series.ts";

const ROOT = resolve(import.meta.dirname, "../..");
const PAGE = "docs/development/benchmarks.md";
const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

const values = await readCommandLine({
  name: "npm run bench -- all",
  description: `The commands of ${PAGE}, one after another`,
  options: {
    out: {
      type: "text",
      hint: "DIR",
      default: ".cache/benchmarks",
      description: "Gets the output of each",
    },
    only: {
      type: "text",
      hint: "NAMES",
      description: "Only these benchmarks or campaigns, separated by commas",
    },
    skip: { type: "text", hint: "NAMES", description: "All but these" },
    list: {
      type: "flag",
      description: "Shows the commands and their results so far, and runs none",
    },
  },
});

/** What follows `--`: the name, and then the flags. */
const wordsOf = (command: string): string[] => command.split(/ +/).slice(4);

/** @throws CliError for a name that the page lacks. */
function chosenOf(commands: readonly string[]): string[] {
  const names = commands.map((command) => wordsOf(command)[0] ?? "");
  const [only, skip] = [values.only?.split(",") ?? names, values.skip?.split(",") ?? []];
  const unknown = [...only, ...skip].find((name) => !names.includes(name));
  if (unknown !== undefined)
    throw usageError(
      `${PAGE} has no command "${unknown}". It has: ${[...new Set(names)].join(", ")}`,
    );
  return commands.filter((_, i) => only.includes(names[i] ?? "") && !skip.includes(names[i] ?? ""));
}

function describeSetting(): string {
  const git = spawnSync("git", ["describe", "--always", "--dirty"], {
    cwd: ROOT,
    encoding: "utf8",
  });
  const commit = git.status === 0 ? git.stdout.trim() : "an unknown commit";
  return `${commit} on ${availableParallelism()} cores of ${cpus()[0]?.model}`;
}

/** After a signal, this process ends as soon as the command has stopped its servers. */
async function run(command: string, path: string): Promise<Result> {
  console.error(command);
  const setting = describeSetting();
  const files = [openSync(`${path}.md`, "w"), openSync(`${path}.log`, "w")];
  const args = ["scripts/check/run-command.mjs", command.split(" ")[2] ?? "", ...wordsOf(command)];
  const startMs = performance.now();
  // In a process group of its own, so that it gets Ctrl-C only once, from here.
  const child = spawn(process.execPath, args, {
    cwd: ROOT,
    stdio: ["ignore", ...files],
    detached: true,
  });
  for (const file of files) closeSync(file);
  const stop = (signal: NodeJS.Signals): void => void child.kill(signal);
  for (const signal of STOP_SIGNALS) process.on(signal, stop);
  const [code] = await once(child, "exit");
  for (const signal of STOP_SIGNALS) process.off(signal, stop);
  if (child.killed) throw new CliError("Stopped. The same command continues with this benchmark.");
  const seconds = Math.round((performance.now() - startMs) / 1000);
  console.error(`  ${code === 0 ? "passed" : `FAILED, see ${path}.log,`} after ${seconds} s`);
  return { seconds, hasPassed: code === 0, setting };
}

/** Returns whether all have passed. */
function report(commands: readonly string[], folder: string): boolean {
  const results = resultsIn(folder);
  console.log(`\nThe output is in ${folder}.\n`);
  row("command", "result", "minutes", "output", "measured");
  row("---", "---", "---", "---", "---");
  for (const command of commands) {
    const result = results[command];
    if (result === undefined) row(`\`${command}\``, "not run", "", "", "");
    else {
      const { hasPassed, seconds, setting } = result;
      const outcome = hasPassed ? "passed" : "**failed**";
      row(`\`${command}\``, outcome, (seconds / 60).toFixed(1), `${fileOf(command)}.md`, setting);
    }
  }
  return commands.every((command) => results[command]?.hasPassed === true);
}

try {
  const commands = chosenOf(commandsIn(readFileSync(join(ROOT, PAGE), "utf8")));
  const folder = resolve(values.out);
  if (!values.list) await runSeries(commands, folder, run);
  const havePassed = report(commands, folder);
  process.exitCode = havePassed || values.list ? 0 : 1;
} catch (error) {
  if (!(error instanceof CliError)) throw error;
  console.error(error.message);
  process.exitCode = error.exitCode;
}
