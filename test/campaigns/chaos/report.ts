/** What a campaign showed, as a page with a row for each nemesis. */

import { uncovered } from "./coverage.ts";
import type { KeptRun } from "./kept-runs.ts";
import { NEMESES } from "./nemeses.ts";
import { READS_PER_SECOND_MIN, type RunResult, WRITES_PER_SECOND_MIN } from "./run.ts";

export function lineOf(result: RunResult): string {
  const verdict = verdictOf(result);
  const converged =
    result.convergedMs === null
      ? "not converged"
      : `converged after ${seconds(result.convergedMs)}`;
  const kinds = Object.entries(result.coverage).map(([kind, count]) => `${count} ${kind}`);
  return `  ${kinds.join(", ")}\n  ${result.reads} reads, ${result.writes} writes, ${result.indeterminate} without an answer, ${result.refused} refused, ${result.strikes} strikes, ${result.keys} keys, ${converged}: ${verdict} (${result.directory})`;
}

function verdictOf(result: RunResult): string {
  if (result.violations.length > 0) return `${result.violations.length} VIOLATIONS`;
  const missing = uncovered(result.coverage);
  if (missing.length > 0) return `DOES NOT COUNT: no ${missing.join(", no ")}`;
  return result.isIdle ? "DOES NOT COUNT: too few operations" : "ok";
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

export function chaosPage(results: readonly KeptRun[]): string {
  const runtimes = [...new Set(results.map(({ runtime }) => `\`--runtime ${runtime}\``))];
  const lengths = [...new Set(results.map((result) => result.seconds))].sort((a, b) => a - b);
  const releases = [...new Set(results.map(({ released }) => released))];
  const kinds = releases.flatMap((released) =>
    NEMESES.map((nemesis) => ({ ...nemesis, released })),
  );
  const rows = kinds.flatMap(({ name, what, released }) => {
    const runs = results.filter(
      (result) => result.nemesis === name && result.released === released,
    );
    if (runs.length === 0) return [];
    const sum = (of: (result: KeptRun) => number): number =>
      runs.reduce((total, result) => total + of(result), 0);
    const slowest = Math.max(
      ...runs.map((result) => result.convergedMs ?? Number.POSITIVE_INFINITY),
    );
    const cells = [
      name,
      released === undefined ? what : `${what}; three nodes run ${released}`,
      runs.length,
      sum(({ strikes }) => strikes),
      sum(({ writes }) => writes),
      sum(({ indeterminate }) => indeterminate),
      sum(({ reads }) => reads),
      Number.isFinite(slowest) ? seconds(slowest) : "not",
      sum(({ violations }) => violations.length),
      runs.filter(({ isIdle }) => isIdle).length,
    ];
    return [`| ${cells.join(" | ")} |`];
  });
  return `# Chaos on real processes

docs/development/chaos.md describes the workload and the checks.

- **The cluster** has six nodes (${runtimes.join(" or ")}) in three regions, with a replication factor of 3.
  All run on one machine, each in its own network namespace.
- **A run** takes ${lengths.join(" or ")} s. 31 clients run throughout, while one nemesis repeatedly injects its fault.
- **A run does not count** if fewer than ${READS_PER_SECOND_MIN} reads or ${WRITES_PER_SECOND_MIN} writes a second succeed as single requests,
  or if a kind of request, such as a batch, never does.
- **Indeterminate** writes are those whose outcome the client never learned.
- **Convergence** is the time from the end of the faults until all owners of every key agree.

| nemesis | what happens | runs | faults injected | writes acknowledged | indeterminate | reads | slowest convergence | violations | runs that do not count |
|---|---|---|---|---|---|---|---|---|---|
${rows.join("\n")}
`;
}
