/**
 * The record of one version: its candidate commit, the outcome of each run, and the cause of each failure. The file has
 * a line of JSON for each, and is committed, so the checks can resume on another machine.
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
  readonly version: string;
  readonly machine: string;
}

export interface Attempt extends Outcome {
  readonly kind: "attempt";
  readonly step: string;
  readonly run: string;
  readonly command: string;
  /** The candidate, or the newest commit since then that had changed the product. */
  readonly commit: string;
  readonly machine: string;
}

type Entry =
  | Attempt
  /** Voids all earlier results. */
  | { readonly kind: "candidate"; readonly commit: string }
  /** Explains the earlier failures of the step that have no cause yet. */
  | { readonly kind: "cause"; readonly step: string; readonly cause: string };

export interface Failure {
  readonly attempt: Attempt;
  readonly cause: string | null;
}

export class Progress {
  readonly #file: string;
  readonly #origin: Origin;

  constructor(file: string, origin: Origin) {
    this.#file = file;
    this.#origin = origin;
  }

  /** Undefined until the checks of this version have begun. */
  candidate(): string | undefined {
    return this.#entries().findLast((entry) => entry.kind === "candidate")?.commit;
  }

  /** Oldest first, and also those of earlier candidates. */
  attemptsOf(run: Run): readonly Attempt[] {
    return attemptsIn(this.#entries()).filter(({ command }) => command === keyOf(run));
  }

  /** The last attempt since the candidate was chosen. No later commit voids it. */
  resultOf(run: Run): Attempt | undefined {
    return this.#current().findLast(({ command }) => command === keyOf(run));
  }

  hasPassed(run: Run): boolean {
    return this.resultOf(run)?.fault === null;
  }

  /** Oldest first. A failure stays on record after a later pass, a new candidate, or a change to its command. */
  failuresOf({ name }: Step): readonly Failure[] {
    const entries = this.#entries();
    return entries.flatMap((attempt, index) => {
      if (attempt.kind !== "attempt" || attempt.step !== name || attempt.fault === null) return [];
      const causes = entries.slice(index).filter((entry) => entry.kind === "cause");
      const cause = causes.find(({ step }) => step === name)?.cause ?? null;
      return [{ attempt, cause }];
    });
  }

  machines(): readonly string[] {
    return [...new Set(this.#current().map(({ machine }) => machine))];
  }

  /** Naming the same commit again voids nothing, so that a stopped command can be repeated as it was. */
  setCandidate(commit: string): void {
    if (commit !== this.candidate()) this.#append({ kind: "candidate", commit });
  }

  add(step: Step, run: Run, outcome: Outcome, commit: string): void {
    const { machine } = this.#origin;
    const names = { step: step.name, run: run.name, command: keyOf(run) };
    this.#append({ kind: "attempt", ...names, ...outcome, commit, machine });
  }

  addCause(step: Step, cause: string): void {
    this.#append({ kind: "cause", step: step.name, cause });
  }

  /** The first entry of a new version replaces those of the previous one. */
  #append(entry: Entry): void {
    const write = this.#entries().length === 0 ? writeFileSync : appendFileSync;
    write(this.#file, `${JSON.stringify({ ...entry, version: this.#origin.version })}\n`);
  }

  #current(): readonly Attempt[] {
    const entries = this.#entries();
    return attemptsIn(entries.slice(entries.findLastIndex(({ kind }) => kind === "candidate") + 1));
  }

  #entries(): readonly Entry[] {
    if (!existsSync(this.#file)) return [];
    return readFileSync(this.#file, "utf8")
      .split("\n")
      .filter((line) => line !== "")
      .map((line): Entry & Pick<Origin, "version"> => JSON.parse(line))
      .filter(({ version }) => version === this.#origin.version);
  }
}

function attemptsIn(entries: readonly Entry[]): Attempt[] {
  return entries.filter((entry) => entry.kind === "attempt");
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

export function sumOf(outcomes: readonly Outcome[], unit: string): number {
  return outcomes.reduce((sum, { figures }) => sum + (figures[unit] ?? 0), 0);
}

/** The goal that these outcomes of all the step's runs miss together, in words. Null if they miss none. */
export function shortfallOf(step: Step, outcomes: readonly Outcome[]): string | null {
  const missed = step.figures.find(({ unit, goal = 0 }) => sumOf(outcomes, unit) < goal);
  if (missed === undefined) return null;
  return `ended the step with fewer than ${missed.goal?.toLocaleString("en-US")} ${missed.unit}`;
}
