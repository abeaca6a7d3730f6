/**
 * Converts a placement policy into lower and upper bounds on a partition's copies per region and zone. Copies are
 * spread evenly: no region gets a second copy until every eligible region has one, and likewise for a region's zones.
 */

import { own } from "../base/own.ts";
import type { LayoutMember, PlacementPolicy } from "./layout.ts";
import { type StorageMachine, storageMachines } from "./placement-machines.ts";

interface ShapeGroup {
  readonly name: string;
  /** Minimum and maximum copies of one partition in this group. They differ by at most one. */
  readonly low: number;
  readonly high: number;
}

export interface ShapeZone extends ShapeGroup {
  /** Index of its region. */
  readonly region: number;
  /** Indexes of its nodes. */
  readonly nodes: readonly number[];
}

export interface ShapeRegion extends ShapeGroup {
  /** Indexes of its zones. */
  readonly zones: readonly number[];
}

export interface Shape {
  /** Each is one node of the shape. Node numbers are indexes into this list. */
  readonly machines: readonly StorageMachine[];
  /** Owners per partition: the replication factor, or fewer while machines are missing. */
  readonly copies: number;
  readonly regions: readonly ShapeRegion[];
  readonly zones: readonly ShapeZone[];
  /** Index of the zone of each node, -1 if the policy leaves the node's region out. */
  readonly zoneOf: Int32Array;
}

interface Bounds {
  readonly low: number;
  readonly high: number;
}

/**
 * Bounds for groups that share `least` to `most` copies evenly, where `sizes` are their capacities. This is
 * water-filling: all groups fill to the same level, and a group smaller than that level is full.
 */
function levelBounds(sizes: readonly number[], least: number, most: number): Bounds[] {
  const held = (level: number) => sizes.reduce((sum, size) => sum + Math.min(size, level), 0);
  const largest = sizes.reduce((a, b) => Math.max(a, b), 0);
  let level = 0;
  while (level < largest && held(level + 1) <= least) level++;
  // If the level holds all copies exactly, no group may have one more.
  const rise = held(level) < most ? 1 : 0;
  return sizes.map((size) => ({ low: Math.min(size, level), high: Math.min(size, level + rise) }));
}

interface RegionNodes {
  readonly name: string;
  readonly zones: Map<string, number[]>;
  size: number;
}

function groupsOf(machines: readonly StorageMachine[], policy: PlacementPolicy): RegionNodes[] {
  const groups = new Map<string, RegionNodes>();
  for (const [node, machine] of machines.entries()) {
    if ("regions" in policy && (own(policy.regions, machine.region) ?? 0) === 0) continue;
    let group = groups.get(machine.region);
    if (group === undefined) {
      group = { name: machine.region, zones: new Map(), size: 0 };
      groups.set(machine.region, group);
    }
    const nodes = group.zones.get(machine.zone);
    if (nodes === undefined) group.zones.set(machine.zone, [node]);
    else nodes.push(node);
    group.size++;
  }
  return [...groups.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

function regionBounds(
  groups: readonly RegionNodes[],
  policy: PlacementPolicy,
  copies: number,
): Bounds[] {
  if ("n" in policy)
    return levelBounds(
      groups.map((group) => group.size),
      copies,
      copies,
    );
  return groups.map((group) => {
    const wanted = Math.min(own(policy.regions, group.name) ?? 0, group.size);
    return { low: wanted, high: wanted };
  });
}

function copiesOf(groups: readonly RegionNodes[], policy: PlacementPolicy): number {
  let copies = 0;
  for (const group of groups) {
    copies +=
      "n" in policy ? group.size : Math.min(own(policy.regions, group.name) ?? 0, group.size);
  }
  return "n" in policy ? Math.min(copies, policy.n) : copies;
}

export function shapeOf(members: readonly LayoutMember[], policy: PlacementPolicy): Shape {
  const machines = storageMachines(members);
  const groups = groupsOf(machines, policy);
  const copies = copiesOf(groups, policy);
  const bounds = regionBounds(groups, policy, copies);
  const regions: ShapeRegion[] = [];
  const zones: ShapeZone[] = [];
  const zoneOf = new Int32Array(machines.length).fill(-1);
  for (const [region, group] of groups.entries()) {
    const { low, high } = bounds[region] as Bounds;
    const names = [...group.zones.keys()].sort();
    const zoneNodes = names.map((name) => group.zones.get(name) ?? []);
    const zoneBounds = levelBounds(
      zoneNodes.map((nodes) => nodes.length),
      low,
      high,
    );
    const indexes: number[] = [];
    for (const [i, name] of names.entries()) {
      const nodes = zoneNodes[i] as number[];
      for (const node of nodes) zoneOf[node] = zones.length;
      indexes.push(zones.length);
      zones.push({ name, region, nodes, ...(zoneBounds[i] as Bounds) });
    }
    regions.push({ name: group.name, zones: indexes, low, high });
  }
  return { machines, copies, regions, zones, zoneOf };
}
