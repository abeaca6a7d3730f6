/**
 * A write must survive the loss of the disks of fewer than W machines, once its shard counts machines, and of fewer
 * than W nodes before that. The fault atlas never destroys a last copy, so the final state would not show a write that
 * lies on too few machines. It is checked when it is acknowledged. From then on custody.ts lets a copy go only when
 * enough owners have the write, and the checks of layouts here keep those owners on different machines.
 */
import type { NodeId } from "../../../src/core/base/ids.ts";
import type { LayoutDocument, PlacementPolicy } from "../../../src/core/layout/layout.ts";
import { covers } from "../../../src/core/records/context.ts";
import type { Op } from "../history.ts";
import { isHintSideTable, OWN_ROWS } from "../holdings.ts";
import type { KeyState } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import { areApart, type Labels, labelsIn, machinesAmong, trueLabels } from "../machines/labels.ts";
import { machinesOf } from "../machines/sharing.ts";
import { fewestNeeded, type OwnerSets } from "../ring/owner-sets.ts";
import type { SimNode } from "../sim-node.ts";
import { majority, neededOf } from "../terms.ts";
import type { Report } from "./report.ts";
import { undeclared } from "./stripes.ts";

/** The part of the world that this module needs. */
interface World {
  readonly ledger: Ledger;
  readonly nodes: readonly SimNode[];
  readonly atlas: { readonly bereft: ReadonlySet<number> };
  count(event: string): void;
  violate(checker: string, text: string): void;
}

/** The voters are an odd number of storage members, up to this many. */
const VOTERS_MAX = 7;

/** The nodes that have ever committed the write, or one that replaces it, as a row or as a hint. */
export function holdersOf(key: KeyState, write: Op): number[] {
  const mints = key.mintsOf.get(write.id) ?? [];
  const holders = key.holdings
    .filter(({ sideTable }) => sideTable === OWN_ROWS || isHintSideTable(sideTable))
    .filter(({ context }) => mints.some(({ dot }) => covers(context, dot)));
  return [...new Set(holders.map(({ node }) => node))];
}

/** Called when a write is acknowledged. Its coordinator may have used any layout that was in use meanwhile. */
export function judgeMachinesOfWrite(
  report: Report,
  nodes: readonly SimNode[],
  key: KeyState,
  write: Op,
): void {
  const holders = holdersOf(key, write);
  const layouts: readonly Pick<OwnerSets, "writes" | "labels">[] =
    key.moves.length === 0
      ? [{ writes: [key.owners], labels: trueLabels(nodes) }]
      : key.moves.filter(({ endMs }) => endMs >= write.startMs);
  const hasQuorum = (set: readonly number[], labels: Labels): boolean => {
    const failures = areApart(labels, set) ? machinesAmong(labels, holders) : holders.length;
    return failures >= neededOf(write.terms, set.length);
  };
  if (layouts.some(({ writes, labels }) => writes.every((set) => hasQuorum(set, labels)))) return;
  const machines = machinesAmong(trueLabels(nodes), holders);
  report(
    "lost-writes",
    `op ${write.id} (${write.terms}) of ${key.name} is acknowledged, but the disks of ${machines} machines would take it with them: only nodes ${holders.join(" ")} have it`,
  );
}

/** Called with each new layout, and the one before it. */
export function judgeMachinesOfStep(
  world: World,
  before: LayoutDocument | undefined,
  document: LayoutDocument,
): void {
  const { nodes } = world;
  const labels = labelsIn(document, nodes);
  const round = document.change?.round ?? null;
  if (round?.id === document.version) {
    const sets = Object.values(round.next).flatMap((shards) => [...shards.values()]);
    const crowded = sets.map((set) => indexesOf(nodes, set)).find((set) => !areApart(labels, set));
    if (crowded !== undefined) {
      const text = `round ${round.id} moves a shard to nodes ${crowded.join(" ")}, of which two share a machine`;
      world.violate("placement", text);
    }
  }
  const voters = indexesOf(nodes, document.voters);
  // Voters that new labels put on one machine stay until they are replaced.
  if (before?.voters.join() !== document.voters.join() && !areApart(labels, voters)) {
    const text = `layout ${document.version} makes nodes ${voters.join(" ")} the voters, of which two share a machine`;
    world.violate("placement", text);
  }
  if (before?.relabelling !== undefined && document.relabelling === undefined) {
    world.count("relabelling ended");
    judgeEarlierWrites(world, labels);
  }
}

/** From now on a backup does without one machine, so no earlier write may still have its quorum on one. */
function judgeEarlierWrites(world: World, labels: Labels): void {
  const { ledger, atlas } = world;
  for (const key of ledger.keys.values()) {
    for (const write of key.acked) {
      const holders = holdersOf(key, write);
      // Nothing replaces a hint that was lost with its disk.
      if (holders.some((node) => atlas.bereft.has(node))) continue;
      const needed = Math.min(fewestNeeded(key, write), majority(key.owners.length));
      if (machinesAmong(labels, holders) >= needed || ledger.mayBeReaped(key, write.id)) continue;
      world.violate(
        "custody",
        `relabelling has ended, but op ${write.id} (${write.terms}) of ${key.name} is on fewer than ${needed} machines: nodes ${holders.join(" ")} have it`,
      );
    }
  }
}

/**
 * Says how a layout at rest differs from what the machines call for, or returns null. Each shard has as many owners as
 * its policy and the machines allow, there are as many voters as the machines allow, and no two share a machine.
 * The layout has followed each supervisor.
 */
export function misplacement(document: LayoutDocument, nodes: readonly SimNode[]): string | null {
  const { members, policies, assignments, relabelling } = document;
  const labels = trueLabels(nodes);
  const inLayout = labelsIn(document, nodes);
  const joined = nodes.filter(({ id }) => members.some((member) => member.id === id));
  const unlabelled = joined.find(({ index }) => inLayout[index] !== labels[index]);
  if (unlabelled !== undefined) return `the layout lacks the label of node ${unlabelled.index}`;
  for (const member of members) {
    const node = joined.find(({ id }) => id === member.id);
    const fault = node === undefined ? null : undeclared(member, node);
    if (fault !== null) return fault;
  }
  const storage = joined.filter(({ role }) => role === "storage");
  for (const [name, policy] of Object.entries(policies)) {
    const copies = copiesPossible(policy, storage);
    // All nodes of the policy's regions are gone. The last owners keep the data.
    if (copies === 0) continue;
    for (const [partition, ids] of (assignments[name] ?? []).entries()) {
      const fault = faultOfSet(labels, indexesOf(nodes, ids), copies);
      if (fault !== null) return `the owners of partition ${partition} of ${name} are ${fault}`;
    }
  }
  const machines = machinesOf(storage).length;
  const voters = Math.min(VOTERS_MAX, machines - ((machines + 1) % 2));
  const fault = faultOfSet(labels, indexesOf(nodes, document.voters), voters);
  if (fault !== null) return `the voters are ${fault}`;
  return relabelling === undefined ? null : `relabelling goes on since layout ${relabelling.since}`;
}

function faultOfSet(labels: Labels, set: readonly number[], wanted: number): string | null {
  if (!areApart(labels, set)) return `nodes ${set.join(" ")}, of which two share a machine`;
  return set.length === wanted ? null : `${set.length} nodes, not ${wanted}`;
}

/** The policy's replication factor, limited by the machines of these nodes. */
export function copiesPossible(policy: PlacementPolicy, storage: readonly SimNode[]): number {
  const machines = machinesOf(storage);
  if ("n" in policy) return Math.min(machines.length, policy.n);
  let copies = 0;
  for (const [name, wanted] of Object.entries(policy.regions)) {
    copies += Math.min(machines.filter(({ region }) => `region-${region}` === name).length, wanted);
  }
  return copies;
}

function indexesOf(nodes: readonly SimNode[], ids: readonly NodeId[]): number[] {
  return ids.map((id) => nodes.findIndex((node) => node.id === id));
}
