/**
 * The outcomes of all runs on one state of the product. The file has a line of JSON for each, and is committed, so the
 * checks can resume on another machine.
 */
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import type { Run, Step } from "./step.ts";

export interface Outcome {
  /** Why it failed, or null. */
  readonly fault: string | null;
  readonly seconds: number;
  /** By unit. */
  readonly figures: Readonly<Record<string, number>>;
}

export interface Origin {
  /** The digest of the product. */
  readonly product: string;
  readonly machine: string;
}

interface Attempt extends Origin, Outcome {
  readonly command: string;
}

export class Progress {
  readonly #file: string;
  readonly #origin: Origin;

  constructor(file: string, origin: Origin) {
    this.#file = file;
    this.#origin = origin;
  }

  /** Oldest first. A failure stays on record after a later attempt has passed. */
  attemptsOf(run: Run): readonly Outcome[] {
    return this.#attempts().filter(({ command }) => command === keyOf(run));
  }

  hasPassed(run: Run): boolean {
    return this.attemptsOf(run).at(-1)?.fault === null;
  }

  machines(): readonly string[] {
    return [...new Set(this.#attempts().map(({ machine }) => machine))];
  }

  /** The first outcome of a changed product replaces those of the previous one. */
  add(run: Run, outcome: Outcome): void {
    const attempt: Attempt = { command: keyOf(run), ...outcome, ...this.#origin };
    const write = this.#attempts().length === 0 ? writeFileSync : appendFileSync;
    write(this.#file, `${JSON.stringify(attempt)}\n`);
  }

  #attempts(): readonly Attempt[] {
    if (!existsSync(this.#file)) return [];
    return readFileSync(this.#file, "utf8")
      .split("\n")
      .filter((line) => line !== "")
      .map((line): Attempt => JSON.parse(line))
      .filter(({ product }) => product === this.#origin.product);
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
  return { fault, seconds: Math.round(seconds), figures };
}
