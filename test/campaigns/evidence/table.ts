/** The table of evidence, and the lists below it. */
import type { Commit } from "./history.ts";
import { type Attempt, type Progress, shortfallOf, sumOf } from "./progress.ts";
import type { Step } from "./step.ts";

export interface Row {
  readonly isPassed: boolean;
  readonly text: string;
}

export const TABLE_HEAD =
  "| step | what ran | runs passed | figures | minutes | commit | result |\n|---|---|---|---|---|---|---|";

const whole = (number: number): string => number.toLocaleString("en-US");
export const shortHash = (hash: string): string => `\`${hash.slice(0, 8)}\``;

/** Keeps a commit's subject or a cause on one line, and from being read as Markdown. */
function asText(text: string): string {
  return text.replace(/\s+/g, " ").replace(/[\\`*_[\]<>&]/g, "\\$&");
}

/** The commits on which the results were obtained, with the number of runs if a fix came between them. */
function commitsOf(results: readonly Attempt[]): string {
  const groups = [...Map.groupBy(results, ({ commit }) => shortHash(commit))];
  return groups
    .map(([name, runs]) => (groups.length === 1 ? name : `${runs.length} on ${name}`))
    .join(", ");
}

export function lacksCause(step: Step, progress: Progress): boolean {
  return progress.failuresOf(step).some(({ cause }) => cause === null);
}

/** `missing`: what the machine lacks for this step. */
export function rowOf(step: Step, progress: Progress, missing: readonly string[]): Row {
  const results = step.runs.flatMap((run) => progress.resultOf(run) ?? []);
  const passed = results.filter(({ fault }) => fault === null).length;
  const isComplete = passed === step.runs.length;
  const faults = step.runs.flatMap((run) => {
    const fault = progress.resultOf(run)?.fault;
    return fault ? [`${run.name} ${fault}`] : [];
  });
  const earlier = progress.failuresOf(step).length - faults.length;
  // The step's runs or goals may have changed since its last run ended.
  const shortfall = isComplete ? shortfallOf(step, results) : null;
  if (shortfall !== null) faults.push(`its runs ${shortfall}`);
  if (!isComplete && missing.length > 0) faults.push(`needs ${missing.join(", ")}`);
  if (isComplete && lacksCause(step, progress)) faults.push("a failure has no recorded cause");
  let verdict = results.length === 0 ? "not run" : "not finished";
  if (isComplete) verdict = "passed";
  if (faults.length > 0) verdict = `**failed**: ${faults.join("; ")}`;
  const sums = step.figures.map(({ unit }) => `${whole(sumOf(results, unit))} ${unit}`);
  const cells = [
    `\`${step.name}\``,
    step.what,
    `${passed} of ${step.runs.length}`,
    results.length === 0 ? "" : sums.join(", "),
    (results.reduce((total, { seconds }) => total + seconds, 0) / 60).toFixed(1),
    commitsOf(results),
    earlier === 0 ? verdict : `${verdict}; earlier attempts that failed: ${earlier}`,
  ];
  return { isPassed: isComplete && faults.length === 0, text: `| ${cells.join(" | ")} |` };
}

function section(title: string, items: readonly string[]): string {
  const body = items.length === 0 ? "None." : items.map((item) => `- ${item}`).join("\n");
  return `## ${title}\n\n${body}\n`;
}

export function commitsSection(commits: readonly Commit[]): string {
  const items = commits.map(({ hash, subject }) => `${shortHash(hash)} ${asText(subject)}`);
  return section("Changes to the product since the candidate", items);
}

export function failuresSection(steps: readonly Step[], progress: Progress): string {
  const items = steps.flatMap((step) =>
    progress.failuresOf(step).map(({ attempt, cause }) => {
      const why = cause === null ? "**No cause is recorded.**" : asText(cause);
      return `\`${step.name}\`, ${attempt.run}, on ${shortHash(attempt.commit)}: ${attempt.fault}. ${why}`;
    }),
  );
  return section("Attempts that failed", items);
}
