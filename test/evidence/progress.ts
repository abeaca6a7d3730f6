/** The outcomes of all runs on one state of the product, kept in a file so that the checks can resume. */
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import type { Run, Step } from "./step.ts";

export interface Outcome {
  /** Why it failed, or null. */
  readonly fault: string | null;
  readonly seconds: number;
  /** By unit. */
  readonly figures: Readonly<Record<string, number>>;
}

export class Progress {
  readonly #file: string;
  readonly #attempts: Record<string, Outcome[]>;

  constructor(file: string) {
    this.#file = file;
    this.#attempts = existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : {};
  }

  /** Oldest first. A failure stays on record after a later attempt has passed. */
  attemptsOf(run: Run): readonly Outcome[] {
    return this.#attempts[keyOf(run)] ?? [];
  }

  hasPassed(run: Run): boolean {
    return this.attemptsOf(run).at(-1)?.fault === null;
  }

  add(run: Run, outcome: Outcome): void {
    this.#attempts[keyOf(run)] = [...this.attemptsOf(run), outcome];
    // An interruption must not leave half a file.
    writeFileSync(`${this.#file}.new`, JSON.stringify(this.#attempts, null, 2));
    renameSync(`${this.#file}.new`, this.#file);
  }
}

/** A run whose command has changed has not been run. */
function keyOf({ command }: Run): string {
  return command.join(" ");
}

export interface Ended {
  /** Null after a signal. */
  readonly status: number | null;
  readonly output: string;
  readonly seconds: number;
}

export function outcomeOf(step: Step, { status, output, seconds }: Ended): Outcome {
  const figures: Record<string, number> = {};
  let fault = status === 0 ? null : `exited with ${status ?? "a signal"}`;
  for (const { unit, pattern } of step.figures) {
    const number = [...output.matchAll(pattern)].at(-1)?.[1];
    if (number === undefined) fault ??= `printed no count of ${unit}`;
    else figures[unit] = Number(number);
  }
  return { fault, seconds, figures };
}
