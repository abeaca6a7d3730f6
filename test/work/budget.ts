/** Compares the counted work of one kind of request with its budget. */

/** The mean work of one request, over all nodes. */
export interface Work {
  readonly totals: Readonly<Record<string, number>>;
  /** Calls, by file and function. */
  readonly functions: Readonly<Record<string, number>>;
}

export interface Verdict {
  readonly lines: readonly string[];
  readonly passed: number;
  readonly failed: number;
}

/** Either way, so that a gain is written down and cannot be spent unnoticed. */
const TOLERANCE = 0.01;
/** Counts are stored with this many decimals. */
const DECIMALS = 3;
/** Rarer functions are left out of the file, which would otherwise change with every timer. */
const LISTED_CALLS_MIN = 0.1;
const NAMED_MAX = 12;

/** The form in which the work is stored. */
export function budgetOf({ totals, functions }: Work): Work {
  const rounded = (entries: [string, number][]): Record<string, number> =>
    Object.fromEntries(entries.map(([name, count]) => [name, Number(count.toFixed(DECIMALS))]));
  const listed = Object.entries(functions).filter(([, calls]) => calls >= LISTED_CALLS_MIN);
  return {
    totals: rounded(Object.entries(totals)),
    functions: rounded(listed.sort(([a], [b]) => (a < b ? -1 : 1))),
  };
}

/** A total that this machine cannot measure is reported, and counts neither way. */
export function judge(name: string, budget: Work, measured: Work): Verdict {
  const work = budgetOf(measured);
  const lines: string[] = [];
  let passed = 0;
  let failed = 0;
  for (const [what, allowed] of Object.entries(budget.totals)) {
    const count = work.totals[what];
    if (count === undefined) {
      lines.push(`${name} ${what}: cannot be measured on this system`);
      continue;
    }
    const isMet = Math.abs(count - allowed) <= TOLERANCE * allowed;
    if (isMet) passed++;
    else failed++;
    const change = allowed === 0 ? "" : `, ${signed(100 * (count / allowed - 1))} %`;
    lines.push(`${isMet ? "" : "FAILED "}${name} ${what}: ${count} (budget ${allowed}${change})`);
  }
  if (failed > 0) lines.push(`The calls of a ${name} that changed most:`, ...changes(budget, work));
  return { lines, passed, failed };
}

function changes(before: Work, after: Work): string[] {
  const names = new Set([...Object.keys(before.functions), ...Object.keys(after.functions)]);
  return [...names]
    .map((name) => ({ name, by: (after.functions[name] ?? 0) - (before.functions[name] ?? 0) }))
    .filter(({ by }) => by !== 0)
    .sort((a, b) => Math.abs(b.by) - Math.abs(a.by))
    .slice(0, NAMED_MAX)
    .map(({ name, by }) => `${signed(by).padStart(10)}  ${name}`);
}

function signed(number: number): string {
  return `${number < 0 ? "" : "+"}${number.toFixed(2)}`;
}
