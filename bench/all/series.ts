/** The commands of a page, run one after another into a folder, so that a later run continues where this one stopped. */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CliError } from "../../src/program/platform/errors.ts";

export interface Result {
  readonly seconds: number;
  readonly hasPassed: boolean;
  /** The sources and the machine, so that figures of different ones are not mixed unnoticed. */
  readonly setting: string;
}

/** By command. */
export type Results = Record<string, Result>;

/** Runs a command into the files `PATH.md` and `PATH.log`. */
type Run = (command: string, path: string) => Promise<Result>;

const RESULTS_FILE = "results.json";
/** No quotes, variables or pipes, so that the words need no shell. */
const COMMAND = /^npm run (?:bench|campaign) -- [\w ,.-]+$/;

/** The lines of the page's `sh` blocks, each once. @throws CliError for a line that is no benchmark or campaign. */
export function commandsIn(page: string): string[] {
  const lines = [...page.matchAll(/^```sh\n(.*?)^```/gms)]
    .flatMap(([, block = ""]) => block.split("\n"))
    .map((line) => line.replace(/#.*/, "").trim())
    .filter((line) => line !== "");
  const other = lines.find((line) => !COMMAND.test(line));
  if (other !== undefined)
    throw new CliError(`Cannot run "${other}": want a benchmark or a campaign, with plain flags`);
  return [...new Set(lines)];
}

/** Without an extension. */
export function fileOf(command: string): string {
  return command.replace(/^npm run \w+ -- /, "").replace(/\W+/g, "-");
}

export function resultsIn(folder: string): Results {
  const path = join(folder, RESULTS_FILE);
  return existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : {};
}

/** Runs the commands that have not yet passed in this folder. A failure does not stop the others. */
export async function runSeries(
  commands: readonly string[],
  folder: string,
  run: Run,
): Promise<void> {
  mkdirSync(folder, { recursive: true });
  const results = resultsIn(folder);
  const path = join(folder, RESULTS_FILE);
  for (const command of commands) {
    if (results[command]?.hasPassed === true) continue;
    results[command] = await run(command, join(folder, fileOf(command)));
    writeFileSync(`${path}.new`, `${JSON.stringify(results, null, 2)}\n`);
    renameSync(`${path}.new`, path);
  }
}
