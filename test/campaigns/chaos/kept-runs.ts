/** Runs that are kept in a file, one line of JSON for each, so that a campaign of hours can be run in parts. */
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import type { RunResult } from "./run.ts";

/** A run's result, without the local path of its logs. */
export interface KeptRun extends Omit<RunResult, "directory"> {
  readonly commit: string;
  readonly runtime: string;
  readonly seconds: number;
}

/** Empty if the file does not exist. */
export function keptRuns(file: string): readonly KeptRun[] {
  if (!existsSync(file)) return [];
  return readFileSync(file, "utf8")
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line) as KeptRun);
}

export function keepRun(file: string, run: KeptRun): void {
  appendFileSync(file, `${JSON.stringify(run)}\n`);
}
