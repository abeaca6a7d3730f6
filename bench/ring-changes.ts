/**
 * The cost of a rebalance (docs/internals/placement.md): `npm run bench -- ring-changes`. For clusters of 3 to 100 nodes,
 * prints how much data is copied and in how many rounds. The output is deterministic.
 */

import { parseClusterId, parseRegionId, parseZoneId } from "../src/core/base/ids.ts";
import type { LayoutDocument, LayoutMember } from "../src/core/layout/layout.ts";
import { firstLayout } from "../src/core/layout/layout-rules.ts";
import { nextStep } from "../src/core/rebalance/next-step.ts";
import { type TargetLayout, withTargetLayout } from "../src/core/rebalance/target-layout.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { withMembers } from "../test/support/layout-at-once.ts";
import { loadsOf, movedSlots, nodeId } from "../test/support/placement-cases.ts";

await readCommandLine({
  name: "npm run bench -- ring-changes",
  description: "Prints how much data a rebalance copies, and in how many rounds.",
  options: {},
});

/** The driver's default number of shards per rebalance round. */
const SHARDS_MAX = 256;
const HASH = "ab".repeat(32);
const COPIES = 3;

function member(number: number): LayoutMember {
  return {
    id: nodeId(number),
    region: parseRegionId("r0"),
    zone: parseZoneId("z0"),
    weight: 1,
    role: "storage",
  };
}

function cluster(nodes: number): LayoutDocument {
  const first = firstLayout({
    clusterId: parseClusterId("c".repeat(32)),
    member: member(0),
    expect: nodes,
    partitions: nodes > 50 ? 4096 : 1024,
    policy: { n: COPIES },
  });
  const rest = Array.from({ length: nodes - 1 }, (_, i) => member(i + 1));
  const change = withMembers(first, rest, [], HASH);
  if (change.status !== "next") throw new Error(change.status);
  return change.document;
}

/** Runs a rebalance to its end, with members that complete each step at once. */
function run(
  before: LayoutDocument,
  targetLayout: TargetLayout,
  lost: ReadonlySet<string>,
): string {
  const wanted = withTargetLayout(before, targetLayout, HASH);
  if (wanted.status !== "next") throw new Error(JSON.stringify(wanted));
  let current = wanted.document;
  let rounds = 0;
  let copied = 0;
  for (;;) {
    const { version, change } = current;
    const step = nextStep({
      current,
      parentHash: HASH,
      shardsMax: SHARDS_MAX,
      factsOf: (node) => ({
        isUp: !lost.has(node),
        hasResponded: !lost.has(node),
        isAway: lost.has(node),
        version,
        copied: change?.round?.id ?? 0,
        emptyUnder: version,
        deliveredUnder: change?.moved ?? 0,
        mayVote: true,
      }),
    });
    if (step.status !== "next") break;
    if (step.act === "begin") rounds++;
    if (step.act === "end") {
      copied += movedSlots(
        current.assignments["default"] ?? [],
        step.document.assignments["default"] ?? [],
      );
    }
    current = step.document;
  }
  const slots = COPIES * current.partitions;
  const loads = [...loadsOf(current.assignments["default"] ?? []).values()];
  const share = slots / loads.length;
  const worst = Math.max(...loads.map((load) => Math.abs(load - share) / share));
  const part = (100 * copied) / slots;
  return `${part.toFixed(1)} % | ${rounds} | ${(100 * worst).toFixed(1)} %`;
}

const stays = { successor: null, isLost: false } as const;
const joins = (from: number, count: number): TargetLayout => ({
  members: Array.from({ length: count }, (_, i) => member(from + i)),
});
const leaves = (from: number, count: number): TargetLayout => ({
  leaves: Array.from({ length: count }, (_, i) => ({ id: nodeId(from + i), ...stays })),
});

const CASES: readonly (readonly [string, number, TargetLayout, readonly number[]])[] = [
  ["3 -> 4", 3, joins(3, 1), []],
  ["3 -> 6", 3, joins(3, 3), []],
  ["6 -> 3", 6, leaves(3, 3), []],
  ["4 -> 3", 4, leaves(3, 1), []],
  [
    "6, one replaced",
    6,
    {
      members: [member(6)],
      leaves: [{ id: nodeId(2), successor: nodeId(6), isLost: true }],
    },
    [2],
  ],
  ["10 -> 11", 10, joins(10, 1), []],
  ["30 -> 31", 30, joins(30, 1), []],
  ["100 -> 101", 100, joins(100, 1), []],
  ["100 -> 99", 100, leaves(99, 1), []],
];

process.stdout.write(
  "| nodes | of all stored bytes copied | rounds | load from share, at most |\n",
);
process.stdout.write("|---|---|---|---|\n");
for (const [name, nodes, targetLayout, lost] of CASES) {
  const gone = new Set<string>(lost.map((number) => nodeId(number)));
  process.stdout.write(`| ${name} | ${run(cluster(nodes), targetLayout, gone)} |\n`);
}
