/**
 * The outcomes of all runs for one version. The file has a line of JSON for each, and is committed, so the
 * checks can resume on another machine.
 */
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import type { Digests } from "./digests.ts";
import type { Run, Step } from "./step.ts";

export interface Outcome {
  /** Why it failed, or null. */
  readonly fault: string | null;
  readonly seconds: number;
  /** By unit. */
  readonly figures: Readonly<Record<string, number>>;
}

export interface Origin {
  readonly version: string;
  readonly machine: string;
}

interface Attempt extends Origin, Outcome, Digests {
  readonly command: string;
}

export class Progress {
  readonly #file: string;
  readonly #origin: Origin;
  readonly #digestsOf: (run: Run) => Digests;

  constructor(file: string, origin: Origin, digestsOf: (run: Run) => Digests) {
    this.#file = file;
    this.#origin = origin;
    this.#digestsOf = digestsOf;
  }

  /** Oldest first. A failure stays on record after a fix, and after a later attempt has passed. */
  attemptsOf(run: Run): readonly Attempt[] {
    return this.#attempts().filter(({ command }) => command === keyOf(run));
  }

  /** The last attempt, unless the code that the run covers has changed since. */
  resultOf(run: Run): Attempt | undefined {
    const last = this.attemptsOf(run).at(-1);
    return last?.covered === this.#digestsOf(run).covered ? last : undefined;
  }

  hasPassed(run: Run): boolean {
    return this.resultOf(run)?.fault === null;
  }

  /** The digest of the code on which it would run now. */
  codeOf(run: Run): string {
    return this.#digestsOf(run).code;
  }

  machines(): readonly string[] {
    return [...new Set(this.#attempts().map(({ machine }) => machine))];
  }

  /** The first outcome of a new version replaces those of the previous one. */
  add(run: Run, outcome: Outcome): void {
    const attempt: Attempt = {
      command: keyOf(run),
      ...outcome,
      ...this.#digestsOf(run),
      ...this.#origin,
    };
    const write = this.#attempts().length === 0 ? writeFileSync : appendFileSync;
    write(this.#file, `${JSON.stringify(attempt)}\n`);
  }

  #attempts(): readonly Attempt[] {
    if (!existsSync(this.#file)) return [];
    return readFileSync(this.#file, "utf8")
      .split("\n")
      .filter((line) => line !== "")
      .map((line): Attempt => JSON.parse(line))
      .filter(({ version }) => version === this.#origin.version);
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
