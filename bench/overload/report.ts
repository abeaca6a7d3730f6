/** Collects findings, and prints them as one Markdown table with a column per store. */
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { CliError } from "../../src/program/platform/errors.ts";
import { exitCodeOf } from "../../test/support/goals.ts";
import { Processors } from "../../test/support/processors.ts";
import { ms } from "../table.ts";
import { row } from "../usual.ts";
import { type Effort, shortfallOf } from "./sent.ts";

export interface Finding {
  readonly title: string;
  readonly measured: string;
  /** Absent for a figure that is only reported. `isMet` is null if the run cannot tell, which `--goals` does not accept. */
  readonly goal?: { readonly text: string; readonly isMet: boolean | null };
}

export interface Column {
  readonly title: string;
  /** Gyre's goals are not applied to etcd. */
  readonly isGyre: boolean;
}

export const percent = (share: number): string => `${(100 * share).toFixed(0)} %`;

/** For a quantile, which is infinite if it falls on a failed request. */
export const latency = (timeMs: number): string =>
  Number.isFinite(timeMs) ? ms(timeMs) : "failed";

/** Replaces the findings of a load with the reason, unless the generator sent all parts of that load. */
export function ifSent(efforts: readonly Effort[], findings: readonly Finding[]): Finding[] {
  const shortfall = efforts.map(shortfallOf).find((reason) => reason !== null);
  if (shortfall === undefined) return [...findings];
  return findings.map(({ title, goal }, i) => ({
    title,
    measured: i === 0 ? `not sent (${shortfall})` : "not sent",
    ...(goal === undefined ? {} : { goal: { text: goal.text, isMet: null } }),
  }));
}

class Report {
  missed = 0;
  readonly #columns = new Set<string>();
  readonly #rows = new Map<string, { goal: string; readonly cells: Map<string, string> }>();

  /** Returns the finding's cell. */
  add(column: Column, { title, measured, goal }: Finding): string {
    const isJudged = column.isGyre && goal !== undefined;
    if (isJudged && goal.isMet !== true) this.missed++;
    const hasVerdict = isJudged && goal.isMet !== null;
    const cell = hasVerdict ? `${measured}: ${goal.isMet ? "met" : "**missed**"}` : measured;
    const found = this.#rows.get(title) ?? { goal: goal?.text ?? "", cells: new Map() };
    found.cells.set(column.title, cell);
    this.#rows.set(title, found);
    this.#columns.add(column.title);
    return cell;
  }

  print(): void {
    const columns = [...this.#columns];
    row("", "goal", ...columns);
    row("---", "---", ...columns.map(() => "---"));
    for (const [title, { goal, cells }] of this.#rows) {
      row(title, goal, ...columns.map((column) => cells.get(column) ?? ""));
    }
  }
}

export type Note = (column: Column, finding: Finding) => void;

/**
 * Runs a benchmark, prints its table and exits. Each finding also goes to stderr at once, as progress. `fail` records a
 * fault, which unlike a missed speed goal always sets the exit code.
 */
export async function runAndReport(
  goals: boolean,
  measure: (note: Note, fail: (reason: string) => void) => Promise<void>,
): Promise<never> {
  const report = new Report();
  const faults: string[] = [];
  // Other programs on the same cores make every figure meaningless.
  const processors = new Processors();
  await pause(500);
  console.log(`Before the run: ${processors}`);
  try {
    await measure(
      (column, finding) =>
        console.error(`${column.title}, ${finding.title}: ${report.add(column, finding)}`),
      (reason) => faults.push(reason),
    );
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    console.error(error.message);
    process.exit(error.exitCode);
  }
  console.log("");
  report.print();
  for (const reason of faults) console.log(`Failed: ${reason}`);
  // Also ends the servers and removes their data.
  process.exit(exitCodeOf({ failed: faults.length, missed: report.missed }, goals));
}
