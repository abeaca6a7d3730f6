/** Compares the counted work of one kind of request with its budget, and its function calls with the last release. */

export type Counts = Readonly<Record<string, number>>;

export interface Calls {
  readonly total: number;
  /** By file and function. */
  readonly functions: Counts;
}

/** The mean work of one request, over all nodes. */
export interface Work {
  /** Promises, SQL statements, peer requests and written bytes. */
  readonly costs: Counts;
  readonly calls: Calls;
}

export interface Verdict {
  readonly lines: readonly string[];
  readonly passed: number;
  readonly failed: number;
}

/** Either way, so that a gain is written down and cannot be spent unnoticed. */
const COST_TOLERANCE = 0.01;
/** A function call costs little, and a tighter limit would fail a change for splitting a function. */
const CALLS_RISE_MAX = 0.1;
/** Counts are stored with this many decimals. */
const DECIMALS = 3;
/** Rarer functions, such as those of timers, are left out of the file. */
const LISTED_CALLS_MIN = 0.1;
const NAMED_MAX = 12;

/** The form in which the work is stored. */
export function storedFormOf({ costs, calls }: Work): Work {
  const round = (count: number): number => Number(count.toFixed(DECIMALS));
  const rounded = (entries: [string, number][]): Counts =>
    Object.fromEntries(entries.map(([name, count]) => [name, round(count)]));
  const listed = Object.entries(calls.functions).filter(([, count]) => count >= LISTED_CALLS_MIN);
  const functions = rounded(listed.sort(([a], [b]) => (a < b ? -1 : 1)));
  return { costs: rounded(Object.entries(costs)), calls: { total: round(calls.total), functions } };
}

/**
 * `allowed` has the budget's costs, and the calls of the release `version`. A cost that this machine cannot measure is
 * reported, and counts neither way.
 */
export function judge(name: string, allowed: Work, version: string, measured: Work): Verdict {
  const { costs, calls } = storedFormOf(measured);
  const lines: string[] = [];
  let passed = 0;
  let failed = 0;
  const report = (isMet: boolean, text: string): void => {
    if (isMet) passed++;
    else failed++;
    lines.push(`${isMet ? "" : "FAILED "}${name} ${text}`);
  };
  const released = allowed.calls.total;
  report(
    calls.total <= (1 + CALLS_RISE_MAX) * released,
    `calls: ${calls.total} (${released} in ${version}${change(released, calls.total)})`,
  );
  for (const [what, budget] of Object.entries(allowed.costs)) {
    const count = costs[what];
    if (count === undefined) {
      lines.push(`${name} ${what}: cannot be measured on this system`);
      continue;
    }
    report(isWithin(budget, count), `${what}: ${count} (budget ${budget}${change(budget, count)})`);
  }
  if (failed > 0) {
    lines.push(`The calls of a ${name} that changed most since ${version}:`);
    lines.push(...largestChanges(allowed.calls.functions, calls.functions));
  }
  return { lines, passed, failed };
}

/** One check for each call of calls.ts. A call that only one side has fails too. */
export function judgeCalls(
  allowed: Readonly<Record<string, Counts>>,
  measured: Readonly<Record<string, Counts>>,
): Verdict {
  const names = [...new Set([...Object.keys(allowed), ...Object.keys(measured)])];
  const lines = names.flatMap((name) => {
    const [budget = {}, counts = {}] = [allowed[name], measured[name]];
    const changed = Object.keys({ ...budget, ...counts }).filter(
      (what) => !isWithin(budget[what] ?? Number.NaN, counts[what] ?? Number.NaN),
    );
    const texts = changed.map(
      (what) => `${what}: ${counts[what] ?? "none"} (budget ${budget[what] ?? "none"})`,
    );
    return texts.length === 0 ? [] : [`FAILED ${name} ${texts.join(", ")}`];
  });
  return { lines, passed: names.length - lines.length, failed: lines.length };
}

function isWithin(budget: number, count: number): boolean {
  return Math.abs(count - budget) <= COST_TOLERANCE * budget;
}

function change(before: number, after: number): string {
  return before === 0 ? "" : `, ${signed(100 * (after / before - 1))} %`;
}

function largestChanges(before: Counts, after: Counts): string[] {
  const names = new Set([...Object.keys(before), ...Object.keys(after)]);
  return [...names]
    .map((name) => ({ name, by: (after[name] ?? 0) - (before[name] ?? 0) }))
    .filter(({ by }) => by !== 0)
    .sort((a, b) => Math.abs(b.by) - Math.abs(a.by))
    .slice(0, NAMED_MAX)
    .map(({ name, by }) => `${signed(by).padStart(10)}  ${name}`);
}

function signed(number: number): string {
  return `${number < 0 ? "" : "+"}${number.toFixed(2)}`;
}
