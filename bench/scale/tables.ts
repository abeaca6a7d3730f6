/** Prints the results of the scale benchmark as Markdown, and judges them. */
import { whole } from "../bulk/comparison.ts";
import { median, row } from "../usual.ts";
import type { Cost, Ratios } from "./costs.ts";
import { type Availability, SAMPLED_USERS } from "./outage.ts";
import { KINDS, type Kind, LONG_LIST, PARTITION_LIST } from "./requests.ts";

export interface Result {
  readonly nodes: number;
  readonly costs: ReadonlyMap<Kind, Cost>;
  /** Empty for three nodes, where no strict get survives two failures. */
  readonly outage: readonly Availability[];
}

const costOf = ({ costs }: Result, kind: Kind): Cost => costs.get(kind) as Cost;

function medianAndMean(counts: readonly number[]): string {
  const mean = counts.reduce((sum, count) => sum + count, 0) / counts.length;
  return `${whole(median(counts))} (${mean < 100 ? mean.toFixed(1) : whole(mean)})`;
}

export function printCosts(results: readonly Result[]): void {
  row("request", "cost", ...results.map(({ nodes }) => `${nodes} nodes`));
  row("---", "---", ...results.map(() => "---"));
  for (const kind of KINDS) {
    const costs = results.map((result) => costOf(result, kind));
    row(kind.title, "processor time", ...costs.map(({ cpuMs }) => `${cpuMs.toFixed(2)} ms`));
    row("", "messages", ...costs.map(({ messages }) => messages.toFixed(1)));
    if (kind.keys === undefined) continue;
    row("", "scans: median (mean)", ...costs.map(({ scans }) => medianAndMean(scans)));
    row("", "rows: median (mean)", ...costs.map(({ rows }) => medianAndMean(rows)));
  }
}

/** The titles of the goals that `judge` has found missed. */
export const missedGoals: string[] = [];

/** Prints a row of a table of goals. */
export function judge(title: string, goal: string, measured: string, isMet: boolean): void {
  if (!isMet) missedGoals.push(title);
  row(title, goal, measured, isMet ? "met" : "**missed**");
}

/** REQUIRES: `results` ascend from three nodes. */
export function printGoals(results: readonly Result[], commit: string, ratios: Ratios): void {
  row("", "goal", "measured", "verdict");
  row("---", "---", "---", "---");
  const [three, ...larger] = results;
  const largest = larger.at(-1);
  if (three !== undefined && largest !== undefined) judgeGrowth(three, largest);
  judge(
    `${LONG_LIST.title}, 3 nodes`,
    `no slower than \`${commit}\``,
    `${ratios.cpu.toFixed(2)} times the processor time, ${ratios.duration.toFixed(2)} times the duration`,
    ratios.cpu <= 1 && ratios.duration <= 1,
  );
  for (const { nodes, outage } of larger) {
    for (const { title, readable, working } of outage) {
      judge(
        `two of ${nodes} nodes down: ${title}`,
        "work wherever a strict get does",
        `${working} of the ${readable} where it does, among ${SAMPLED_USERS}`,
        readable > 0 && working === readable,
      );
    }
  }
}

function judgeGrowth(three: Result, largest: Result): void {
  const atMost = (kind: Kind, count: "scans" | "rows", most: number): void => {
    const found = median(costOf(largest, kind)[count]);
    const title = `${kind.title}, ${largest.nodes} nodes`;
    judge(title, `${whole(most)} ${count}`, whole(found), found <= most);
  };
  const cpuAtMost = (kind: Kind, most: number): void => {
    const times = costOf(largest, kind).cpuMs / costOf(three, kind).cpuMs;
    const goal = `${most} times the processor time on 3 nodes`;
    // Other programs on the machine can make the idle rate exceed that of a turn.
    judge("", goal, `${times.toFixed(2)} times`, times > 0 && times <= most);
  };
  atMost(PARTITION_LIST, "scans", 2);
  cpuAtMost(PARTITION_LIST, 1.5);
  // Two of the three regions, with one scan for each node.
  atMost(LONG_LIST, "scans", (2 * largest.nodes) / 3);
  atMost(LONG_LIST, "rows", 3_000);
  cpuAtMost(LONG_LIST, 5);
}
