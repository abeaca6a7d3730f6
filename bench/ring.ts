/**
 * Placement figures (docs/internals/placement.md): `npm run bench -- ring`. For each cluster, prints how far loads deviate
 * from their shares, and how many slots ten alternating joins and leaves move, relative to the minimum. Deterministic
 * except for timings. Exits with 1 if a goal is missed.
 */

import { parseRegionId, parseZoneId } from "../src/core/base/ids.ts";
import type { Assignment, LayoutMember, PlacementPolicy } from "../src/core/layout/layout.ts";
import { assign } from "../src/core/layout/placement.ts";
import { canonicalPolicyText } from "../src/core/layout/placement-policy.ts";
import { shapeOf } from "../src/core/layout/placement-shape.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { exactSharesOf } from "../test/support/exact-shares.ts";
import { leastMoves, ownerSets } from "../test/support/least-moves.ts";
import { loadsOf, movedSlots, nodeId } from "../test/support/placement-cases.ts";

await readCommandLine({
  name: "npm run bench -- ring",
  description: "Prints the balance of placement, and how much joins and leaves move.",
  options: {},
});

interface Row {
  readonly nodes: number;
  readonly regions: number;
  readonly zones: number;
  readonly policy: PlacementPolicy;
  readonly partitions: number;
}

const CHANGES = 10;
const NOISE = 1e-6;
/** With more arcs the min-cost flow takes minutes, so only the bound from loads is used. */
const EXACT_ARCS_MAX = 3_000;
const WEIGHTS = [1, 2, 1, 1.5, 3, 1];

const n3: PlacementPolicy = { n: 3 };
const ROWS: readonly Row[] = [
  { nodes: 3, regions: 1, zones: 1, policy: n3, partitions: 1024 },
  { nodes: 4, regions: 1, zones: 1, policy: n3, partitions: 256 },
  { nodes: 4, regions: 1, zones: 1, policy: n3, partitions: 1024 },
  { nodes: 6, regions: 3, zones: 1, policy: n3, partitions: 256 },
  { nodes: 6, regions: 3, zones: 1, policy: n3, partitions: 1024 },
  { nodes: 6, regions: 2, zones: 1, policy: n3, partitions: 1024 },
  { nodes: 10, regions: 1, zones: 1, policy: n3, partitions: 1024 },
  { nodes: 10, regions: 2, zones: 2, policy: n3, partitions: 256 },
  {
    nodes: 12,
    regions: 3,
    zones: 2,
    policy: { regions: { r0: 2, r1: 2, r2: 1 } },
    partitions: 1024,
  },
  { nodes: 20, regions: 5, zones: 1, policy: n3, partitions: 1024 },
  { nodes: 30, regions: 3, zones: 3, policy: n3, partitions: 1024 },
  { nodes: 30, regions: 3, zones: 1, policy: { n: 5 }, partitions: 1024 },
  { nodes: 30, regions: 3, zones: 1, policy: { regions: { r0: 3 } }, partitions: 1024 },
  { nodes: 75, regions: 3, zones: 3, policy: n3, partitions: 1024 },
  { nodes: 100, regions: 1, zones: 1, policy: n3, partitions: 4096 },
  { nodes: 100, regions: 7, zones: 2, policy: n3, partitions: 4096 },
  {
    nodes: 100,
    regions: 4,
    zones: 2,
    policy: { regions: { r0: 2, r1: 1, r2: 1 } },
    partitions: 4096,
  },
  { nodes: 300, regions: 3, zones: 3, policy: n3, partitions: 8192 },
  { nodes: 1000, regions: 1, zones: 1, policy: n3, partitions: 16384 },
  { nodes: 1000, regions: 3, zones: 3, policy: n3, partitions: 16384 },
  { nodes: 1000, regions: 10, zones: 3, policy: { n: 5 }, partitions: 16384 },
];

function makeMember(number: number, row: Row): LayoutMember {
  return {
    id: nodeId(number),
    region: parseRegionId(`r${number % row.regions}`),
    zone: parseZoneId(`z${Math.floor(number / row.regions) % row.zones}`),
    weight: WEIGHTS[number % WEIGHTS.length] ?? 1,
    role: "storage",
  };
}

interface Balance {
  /** True if the policy prevents loads from following the weights. */
  readonly binds: boolean;
  /** Largest deviation of a load from the node's share, and of a load per weight from the cluster's mean, in percent. */
  readonly fromShare: number;
  readonly fromMean: number;
  readonly fewestSlots: number;
}

function balanceOf(assignment: Assignment, members: readonly LayoutMember[], row: Row): Balance {
  const shape = shapeOf(members, row.policy);
  const exact = exactSharesOf(shape, row.partitions);
  const loads = loadsOf(assignment);
  let weights = 0;
  let slots = 0;
  for (const [i, member] of shape.machines.entries()) {
    if (shape.zoneOf[i] !== -1) weights += member.weight;
    slots += loads.get(member.id) ?? 0;
  }
  let binds = false;
  let fromShare = 0;
  let fromMean = 0;
  let fewestSlots = Number.POSITIVE_INFINITY;
  for (const [i, member] of shape.machines.entries()) {
    if (shape.zoneOf[i] === -1) continue;
    const share = exact[i] ?? 0;
    const load = loads.get(member.id) ?? 0;
    const fair = (slots * member.weight) / weights;
    if (Math.abs(share - fair) > NOISE) binds = true;
    fromShare = Math.max(fromShare, Math.abs(load / share - 1) * 100);
    fromMean = Math.max(fromMean, Math.abs(load / fair - 1) * 100);
    fewestSlots = Math.min(fewestSlots, load);
  }
  return { binds, fromShare, fromMean, fewestSlots };
}

interface LowerBound {
  readonly bound: number;
  readonly by: "loads" | "flow";
}

/** No assignment whose loads are the exact shares rounded can move fewer (docs/internals/placement.md, "The lower bound"). */
function lowerBound(before: Assignment, members: readonly LayoutMember[], row: Row): LowerBound {
  const shape = shapeOf(members, row.policy);
  const exact = exactSharesOf(shape, row.partitions);
  const loads = loadsOf(before);
  let mustGain = 0;
  let mustLose = 0;
  let stay = 0;
  for (const [i, { id }] of shape.machines.entries()) {
    const load = loads.get(id) ?? 0;
    stay += load;
    mustGain += Math.max(0, Math.floor((exact[i] ?? 0) + NOISE) - load);
    mustLose += Math.max(0, load - Math.ceil((exact[i] ?? 0) - NOISE));
  }
  const slots = shape.copies * row.partitions;
  const byLoads = Math.max(mustGain, slots - stay + mustLose);
  if (ownerSets(before).size * members.length > EXACT_ARCS_MAX)
    return { bound: byLoads, by: "loads" };
  return { bound: leastMoves(before, members, row.policy, row.partitions), by: "flow" };
}

interface Movement {
  moved: number;
  bound: number;
  worst: number;
}

function addTo(movement: Movement, moved: number, bound: number): void {
  movement.moved += moved;
  movement.bound += bound;
  if (bound > 0 || moved > 0) movement.worst = Math.max(movement.worst, moved / bound);
}

function ratio(movement: Movement): string {
  if (movement.moved === 0 && movement.bound === 0) return "nothing to move";
  return `${movement.moved} / ${movement.bound} = ${(movement.moved / movement.bound).toFixed(3)}, worst ${movement.worst.toFixed(3)}`;
}

function measure(row: Row): { cells: readonly (string | number)[]; isMissed: boolean } {
  const { policy, partitions } = row;
  let members = Array.from({ length: row.nodes }, (_, i) => makeMember(i, row));
  let began = performance.now();
  let assignment = assign({ previous: null, members, policy, partitions });
  const firstMs = performance.now() - began;
  let worst = balanceOf(assignment, members, row);
  let slowestMs = 0;
  const boundBy = new Set<string>();
  const joins: Movement = { moved: 0, bound: 0, worst: 0 };
  const leaves: Movement = { moved: 0, bound: 0, worst: 0 };
  for (let change = 0; change < CHANGES; change++) {
    const isJoin = change % 2 === 0;
    const joiner = makeMember(row.nodes + Math.floor(change / 2), row);
    const leaver = members[(change * 7) % members.length];
    members = isJoin ? [...members, joiner] : members.filter((member) => member !== leaver);
    began = performance.now();
    const after = assign({ previous: assignment, members, policy, partitions });
    slowestMs = Math.max(slowestMs, performance.now() - began);
    const { bound, by } = lowerBound(assignment, members, row);
    boundBy.add(by);
    addTo(isJoin ? joins : leaves, movedSlots(assignment, after), bound);
    assignment = after;
    const now = balanceOf(after, members, row);
    worst = {
      binds: worst.binds || now.binds,
      fromShare: Math.max(worst.fromShare, now.fromShare),
      fromMean: Math.max(worst.fromMean, now.fromMean),
      fewestSlots: Math.min(worst.fewestSlots, now.fewestSlots),
    };
  }
  const mean = `${worst.fromMean.toFixed(1)} %${worst.binds ? " (policy binds)" : ""}`;
  const cells = [
    row.nodes,
    row.regions,
    row.zones,
    canonicalPolicyText(policy),
    partitions,
    worst.fewestSlots,
    `${worst.fromShare.toFixed(1)} %`,
    mean,
    ratio(joins),
    ratio(leaves),
    [...boundBy].join(", "),
    `${firstMs.toFixed(0)} / ${slowestMs.toFixed(0)}`,
  ];
  const isFar = worst.fromShare > 5 || (!worst.binds && worst.fromMean > 5);
  const isMissed = worst.fewestSlots >= 20 && (isFar || joins.worst > 1.1 || leaves.worst > 1.1);
  return { cells, isMissed };
}

const HEAD = [
  "nodes",
  "regions",
  "zones in each",
  "policy",
  "Q",
  "fewest slots",
  "load from share",
  "load per weight from mean",
  "5 joins: moved / bound",
  "5 leaves: moved / bound",
  "bound by",
  "ms first / slowest change",
];

const lines = [`| ${HEAD.join(" | ")} |`, `|${"---|".repeat(HEAD.length)}`];
let missed = 0;
for (const row of ROWS) {
  const { cells, isMissed } = measure(row);
  if (isMissed) missed++;
  lines.push(`| ${cells.join(" | ")} |${isMissed ? " MISSED" : ""}`);
}
process.stdout.write(`${lines.join("\n")}\n`);
if (missed > 0) {
  process.stderr.write(`${missed} rows miss 5 % of balance or 1.1 of the least movement\n`);
  process.exitCode = 1;
}
