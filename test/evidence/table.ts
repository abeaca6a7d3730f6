/** The table of evidence. */
import type { Outcome, Progress } from "./progress.ts";
import type { Step } from "./step.ts";

export interface Row {
  readonly isPassed: boolean;
  readonly text: string;
}

export const TABLE_HEAD =
  "| step | what ran | runs passed | figures | minutes | code | result |\n|---|---|---|---|---|---|---|";

const whole = (number: number): string => number.toLocaleString("en-US");
const failuresIn = (all: readonly Outcome[]): number => all.filter(({ fault }) => fault).length;

/** The code on which the step's results were obtained, with the number of runs if a fix came between them. */
function codesOf(step: Step, progress: Progress): string {
  const names = step.runs.flatMap((run) => {
    const code = progress.resultOf(run)?.code;
    if (code === undefined) return [];
    return code === progress.codeOf(run) ? `\`${code}\`` : `\`${code}\` (earlier)`;
  });
  const groups = [...Map.groupBy(names, (name) => name)];
  return groups
    .map(([name, runs]) => (groups.length === 1 ? name : `${runs.length} on ${name}`))
    .join(", ");
}

/** `missing`: what the machine lacks for this step. */
export function rowOf(step: Step, progress: Progress, missing: readonly string[]): Row {
  const attempts = step.runs.map((run) => progress.attemptsOf(run));
  const latest = step.runs.flatMap((run) => progress.resultOf(run) ?? []);
  const sums = step.figures.map(({ unit, goal = 0 }) => {
    const sum = latest.reduce((total, { figures }) => total + (figures[unit] ?? 0), 0);
    return { unit, goal, sum };
  });
  const passed = step.runs.filter((run) => progress.hasPassed(run)).length;
  const isComplete = passed === step.runs.length;
  const faults = step.runs.flatMap((run) => {
    const fault = progress.resultOf(run)?.fault;
    return fault ? [`${run.name} ${fault}`] : [];
  });
  if (!isComplete && missing.length > 0) faults.push(`needs ${missing.join(", ")}`);
  for (const { unit, goal, sum } of isComplete ? sums : []) {
    if (sum < goal) faults.push(`fewer than ${whole(goal)} ${unit}`);
  }
  const earlier = failuresIn(attempts.flat()) - failuresIn(latest);
  let verdict = latest.length === 0 ? "not run" : "not finished";
  if (isComplete) verdict = "passed";
  if (faults.length > 0) verdict = `**failed**: ${faults.join("; ")}`;
  const cells = [
    `\`${step.name}\``,
    step.what,
    `${passed} of ${step.runs.length}`,
    latest.length === 0 ? "" : sums.map(({ unit, sum }) => `${whole(sum)} ${unit}`).join(", "),
    (latest.reduce((total, { seconds }) => total + seconds, 0) / 60).toFixed(1),
    codesOf(step, progress),
    earlier === 0 ? verdict : `${verdict}; earlier attempts that failed: ${earlier}`,
  ];
  return { isPassed: isComplete && faults.length === 0, text: `| ${cells.join(" | ")} |` };
}
