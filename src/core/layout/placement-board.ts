/**
 * The working state for computing an assignment: each partition's owners, and each node's slot count. It also tests
 * whether a node can be added to a partition so that the remaining owners can still satisfy the policy. A node here is
 * a whole machine (placement-machines.ts).
 *
 * The test is one sum. The policy bounds the copies per region and zone (placement-shape.ts), which gives the minimum
 * number of copies *needed*:
 * - a zone needs what it holds, or its lower bound if that is more;
 * - a region needs the sum of its zones, or its lower bound if that is more;
 * - a partition needs the sum of its regions.
 * The owner set can be completed if no upper bound is exceeded and the need is within the partition's copy count.
 *
 * Owner sets that pass the test are the independent sets of a matroid (bounds on nested groups). Hence owners can be
 * chosen greedily, and chains of single swaps reach every balanced assignment (placement-chain.ts).
 */
import { assert } from "../base/assert.ts";
import type { Shape, ShapeRegion, ShapeZone } from "./placement-shape.ts";

export const NO_NODE = -1;

export class Board {
  readonly shape: Shape;
  readonly partitions: number;
  /** Slots owned, by node. */
  readonly loads: Int32Array;
  /** Owners of partition p: rows[p * copies] .. rows[p * copies + held[p] - 1], in no order. */
  readonly rows: Int32Array;
  readonly held: Uint8Array;
  readonly #zoneHeld: Uint8Array;
  readonly #regionNeed: Uint8Array;
  readonly #need: Uint8Array;

  constructor(shape: Shape, partitions: number) {
    this.shape = shape;
    this.partitions = partitions;
    this.loads = new Int32Array(shape.machines.length);
    this.rows = new Int32Array(partitions * shape.copies).fill(NO_NODE);
    this.held = new Uint8Array(partitions);
    this.#zoneHeld = new Uint8Array(partitions * shape.zones.length);
    this.#regionNeed = new Uint8Array(partitions * shape.regions.length);
    this.#need = new Uint8Array(partitions);
    let need = 0;
    for (const [r, region] of shape.regions.entries()) {
      need += region.low;
      let zonesNeed = 0;
      for (const zone of region.zones) zonesNeed += (shape.zones[zone] as ShapeZone).low;
      for (let p = 0; p < partitions; p++)
        this.#regionNeed[p * shape.regions.length + r] = zonesNeed;
    }
    this.#need.fill(need);
  }

  owns(partition: number, node: number): boolean {
    const start = partition * this.shape.copies;
    const end = start + (this.held[partition] as number);
    for (let i = start; i < end; i++) if (this.rows[i] === node) return true;
    return false;
  }

  isFull(partition: number): boolean {
    return this.held[partition] === this.shape.copies;
  }

  /** Whether the policy can still be met with the node as another owner. REQUIRES: it does not own the partition. */
  fits(partition: number, node: number): boolean {
    const { shape } = this;
    const z = shape.zoneOf[node] as number;
    if (z === NO_NODE) return false;
    const zone = shape.zones[z] as ShapeZone;
    const zoneHeld = this.#zoneHeld[partition * shape.zones.length + z] as number;
    if (zoneHeld >= zone.high) return false;
    if (zoneHeld < zone.low) return true;
    const region = shape.regions[zone.region] as ShapeRegion;
    const regionNeed = this.#regionNeed[partition * shape.regions.length + zone.region] as number;
    if (regionNeed < region.low) return true;
    return regionNeed < region.high && (this.#need[partition] as number) < shape.copies;
  }

  place(partition: number, node: number): void {
    const held = this.held[partition] as number;
    this.rows[partition * this.shape.copies + held] = node;
    this.held[partition] = held + 1;
    this.loads[node] = (this.loads[node] as number) + 1;
    this.#count(partition, node, 1);
  }

  remove(partition: number, node: number): void {
    const start = partition * this.shape.copies;
    const last = start + (this.held[partition] as number) - 1;
    let at = start;
    while (at < last && this.rows[at] !== node) at++;
    assert(this.rows[at] === node, "a removed node must own the partition");
    this.rows[at] = this.rows[last] as number;
    this.rows[last] = NO_NODE;
    this.held[partition] = (this.held[partition] as number) - 1;
    this.loads[node] = (this.loads[node] as number) - 1;
    this.#count(partition, node, -1);
  }

  /** Whether `to` may replace the owner `from`. */
  canSwap(partition: number, from: number, to: number): boolean {
    if (this.owns(partition, to)) return false;
    if (this.shape.zoneOf[from] === this.shape.zoneOf[to]) return true;
    this.#count(partition, from, -1);
    const fits = this.fits(partition, to);
    this.#count(partition, from, 1);
    return fits;
  }

  swap(partition: number, from: number, to: number): void {
    this.remove(partition, from);
    this.place(partition, to);
  }

  /** Updates the needs of the zone, region and partition when the node's zone gains or loses a copy. */
  #count(partition: number, node: number, step: 1 | -1): void {
    const { shape } = this;
    const z = shape.zoneOf[node] as number;
    const zone = shape.zones[z] as ShapeZone;
    const region = shape.regions[zone.region] as ShapeRegion;
    const zoneAt = partition * shape.zones.length + z;
    const before = this.#zoneHeld[zoneAt] as number;
    this.#zoneHeld[zoneAt] = before + step;
    if (Math.max(before, before + step) <= zone.low) return;
    const regionAt = partition * shape.regions.length + zone.region;
    const needBefore = this.#regionNeed[regionAt] as number;
    this.#regionNeed[regionAt] = needBefore + step;
    if (Math.max(needBefore, needBefore + step) <= region.low) return;
    this.#need[partition] = (this.#need[partition] as number) + step;
  }
}
