/**
 * Computes how many slots each node should own: in proportion to its weight, as far as the policy allows. For example,
 * if each of three regions must hold one of three copies, the nodes of a small region carry more than their weight, and
 * weights apply only among them.
 *
 * Shares are therefore computed top-down: regions, then zones, then nodes. At each level the load per unit of weight is
 * raised uniformly until the parts, each within its bounds, together carry the total.
 */
import { assert } from "../base/assert.ts";
import type { StorageMachine } from "./placement-machines.ts";
import type { Shape, ShapeZone } from "./placement-shape.ts";

/** Enough bisections to narrow any interval of doubles to adjacent values. */
const BISECTIONS_MAX = 2_200;
/** Far above the rounding error in a sum of up to 2^18 slots, and far below one slot. */
const NOISE = 1e-6;

/** A node, zone or region. `loadAt` gives its slots if each of its nodes carries `perWeight` per unit of weight. */
interface Domain {
  readonly loadAt: (perWeight: number) => number;
  readonly children: readonly Domain[];
  /** Index of the machine; -1 for a group. */
  readonly node: number;
}

function nodeDomain(machines: readonly StorageMachine[], node: number, partitions: number): Domain {
  const weight = machines[node]?.weight ?? 0;
  // A node owns a partition once at most.
  return { loadAt: (perWeight) => Math.min(perWeight * weight, partitions), children: [], node };
}

function groupDomain(children: readonly Domain[], least: number, most: number): Domain {
  const loadAt = (perWeight: number) => {
    let sum = 0;
    for (const child of children) sum += child.loadAt(perWeight);
    return Math.min(Math.max(sum, least), most);
  };
  return { loadAt, children, node: -1 };
}

function tree(shape: Shape, partitions: number): Domain {
  const zoneDomain = (zone: ShapeZone) =>
    groupDomain(
      zone.nodes.map((node) => nodeDomain(shape.machines, node, partitions)),
      zone.low * partitions,
      zone.high * partitions,
    );
  const regions = shape.regions.map((region) =>
    groupDomain(
      region.zones.map((zone) => zoneDomain(shape.zones[zone] as ShapeZone)),
      region.low * partitions,
      region.high * partitions,
    ),
  );
  const slots = shape.copies * partitions;
  return groupDomain(regions, slots, slots);
}

/** Splits a load among parts by finding the lowest load per unit of weight at which they carry all of it. */
function split(domains: readonly Domain[], total: number, perWeightMax: number): number[] {
  let low = 0;
  let high = perWeightMax;
  for (let i = 0; i < BISECTIONS_MAX; i++) {
    const middle = (low + high) / 2;
    if (middle <= low || middle >= high) break;
    let sum = 0;
    for (const domain of domains) sum += domain.loadAt(middle);
    if (sum < total) low = middle;
    else high = middle;
  }
  return domains.map((domain) => domain.loadAt(high));
}

export interface Share {
  readonly exact: number;
  readonly children: readonly Share[];
  readonly node: number;
}

function shareOf(domain: Domain, exact: number, perWeightMax: number): Share {
  const loads = domain.children.length === 0 ? [] : split(domain.children, exact, perWeightMax);
  const children = domain.children.map((child, i) =>
    shareOf(child, loads[i] as number, perWeightMax),
  );
  return { exact, children, node: domain.node };
}

export function shareTree(shape: Shape, partitions: number): Share {
  let lightest = Number.POSITIVE_INFINITY;
  for (const machine of shape.machines) lightest = Math.min(lightest, machine.weight);
  // At this load per unit of weight, every node is full.
  return shareOf(tree(shape, partitions), shape.copies * partitions, (2 * partitions) / lightest);
}

/**
 * Integer shares by node index, which sum to copies x partitions. Each is the exact share rounded down or up, and so
 * are the totals per zone and region. A node that already owned more than its rounded-down share is rounded up first,
 * so that rounding moves nothing.
 *
 * @param previous slots each node owned before, by node index.
 */
export function sharesOf(shape: Shape, partitions: number, previous: Int32Array): Int32Array {
  const shares = new Int32Array(shape.machines.length);
  const ownedBefore = (share: Share): number => {
    let owned = share.node >= 0 ? (previous[share.node] as number) : 0;
    for (const child of share.children) owned += ownedBefore(child);
    return owned;
  };
  const visit = (share: Share, total: number) => {
    if (share.node >= 0) shares[share.node] = total;
    if (share.children.length === 0) return;
    const exact = share.children.map((child) => child.exact);
    const domains = round(exact, total, share.children.map(ownedBefore));
    for (const [i, child] of share.children.entries()) visit(child, domains[i] as number);
  };
  visit(shareTree(shape, partitions), shape.copies * partitions);
  return shares;
}

/** Rounds each share down or up so that they add up to the total, which is their sum rounded down or up. */
function round(shares: readonly number[], total: number, previous: readonly number[]): number[] {
  const domains = shares.map((share) => Math.floor(share + NOISE));
  let left = total;
  for (const domain of domains) left -= domain;
  const fraction = (i: number) => (shares[i] as number) - (domains[i] as number);
  const kept = (i: number) => ((previous[i] as number) > (domains[i] as number) ? 1 : 0);
  const order: number[] = [];
  for (const i of domains.keys()) if (fraction(i) > NOISE) order.push(i);
  order.sort((a, b) => kept(b) - kept(a) || fraction(b) - fraction(a) || a - b);
  assert(left >= 0 && left <= order.length, "shares do not add up to their total");
  for (const i of order.slice(0, left)) domains[i] = (domains[i] as number) + 1;
  return domains;
}
