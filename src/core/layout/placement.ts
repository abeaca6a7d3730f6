/**
 * Assigns partitions to nodes: consistent hashing with bounded loads and minimal movement. `assign` keeps the previous
 * owners where policy and shares allow. A slot that must move goes to the first node clockwise on the ring that is
 * below its share and satisfies the policy, or else by the cheapest chain of swaps. See docs/internals/placement.md.
 *
 * All of that treats a machine as one node (placement-machines.ts). Only the last step turns machines into members.
 *
 * Bounded loads on the ring alone (Mirrokni et al. 2018) were measured to move up to 2.2 times the necessary slots.
 */
import type { NodeId } from "../base/ids.ts";
import { atOnce, eachInSteps, mapInSteps, type Steps } from "../base/steps.ts";
import type { Assignment, LayoutMember, PlacementPolicy } from "./layout.ts";
import { Board, NO_NODE } from "./placement-board.ts";
import { ChainFinder } from "./placement-chain.ts";
import { machineIndexes, type StorageMachine } from "./placement-machines.ts";
import { shapeOf } from "./placement-shape.ts";
import { sharesOf } from "./placement-shares.ts";
import { pickMembers } from "./placement-stripes.ts";
import { buildRing, distanceTo, firstVnodeAt, partitionStart, type Ring } from "./ring.ts";
import { stripedMachine } from "./stripes.ts";

export interface AssignInput {
  /** The previous document's assignment, or null. It may name owners that are no longer members. */
  readonly previous: Assignment | null;
  readonly members: readonly LayoutMember[];
  readonly policy: PlacementPolicy;
  /** Q, a power of two. */
  readonly partitions: number;
}

/**
 * Pure, and deterministic across runtimes. Every partition gets an owner on as many machines as the replication factor
 * requires, or on all there are. Each machine's load is its exact share rounded down or up, and its members own
 * about equal parts of it.
 */
export function assign(input: AssignInput): Assignment {
  return atOnce(assignInSteps(input));
}

export function* assignInSteps(input: AssignInput): Steps<Assignment> {
  const { previous, members, policy, partitions } = input;
  const shape = shapeOf(members, policy);
  const ring = buildRing(shape.machines);
  const board = new Board(shape, partitions);
  const before = yield* previousRows(previous, shape.machines, partitions);
  const shares = sharesOf(shape, partitions, countLoads(before, ring.nodes.length));
  yield* keepPrevious(board, shares, before);
  yield* evenOut(board, shares, before);
  const walker = new Walker(ring, board, shares);
  const order = scatteredOrder(partitions);
  yield* eachInSteps(order, (partition) => fillHoles(board, walker, partition));
  yield* eachInSteps(order, (partition) => shedExcess(board, walker, shares, partition));
  yield* settleRest(board, shares, before, order);
  const picked = yield* pickAllMembers(board, previous);
  return yield* ownersInRingOrder(board, ring, picked);
}

/** The previous owners' machines as node indexes, without owners that are gone. */
function previousRows(
  previous: Assignment | null,
  machines: readonly StorageMachine[],
  partitions: number,
): Steps<number[][]> {
  const index = machineIndexes(machines);
  return mapInSteps({ length: partitions }, (_, p) => {
    const row: number[] = [];
    for (const id of previous?.[p] ?? []) {
      const node = index.get(id);
      if (node !== undefined && !row.includes(node)) row.push(node);
    }
    return row;
  });
}

function countLoads(rows: readonly (readonly number[])[], nodes: number): Int32Array {
  const loads = new Int32Array(nodes);
  for (const row of rows) for (const node of row) loads[node] = (loads[node] as number) + 1;
  return loads;
}

/** Keeps the previous owners that the policy allows together. On a conflict, drops those furthest above their share. */
function* keepPrevious(board: Board, shares: Int32Array, before: readonly number[][]): Steps {
  const loads = countLoads(before, shares.length);
  const excess = (node: number) => (loads[node] as number) - (shares[node] as number);
  yield* eachInSteps(before, (row, partition) => {
    const byExcess = row.length > 1 ? [...row].sort((a, b) => excess(a) - excess(b) || a - b) : row;
    for (const node of byExcess) {
      if (board.fits(partition, node)) board.place(partition, node);
      else loads[node] = (loads[node] as number) - 1;
    }
  });
}

/**
 * Revises keepPrevious's choice between two conflicting owners: swaps them if the dropped one is below its share and
 * the kept one is above. This moves no data, because both owned the partition before.
 */
function* evenOut(board: Board, shares: Int32Array, before: readonly number[][]): Steps {
  const excess = (node: number) => (board.loads[node] as number) - (shares[node] as number);
  yield* eachInSteps(before, (row, partition) => {
    if (row.length === board.held[partition]) return;
    for (const back of row) {
      if (excess(back) >= 0 || board.owns(partition, back)) continue;
      const away = row.find(
        (node) =>
          board.owns(partition, node) && excess(node) > 0 && board.canSwap(partition, node, back),
      );
      if (away !== undefined) board.swap(partition, away, back);
    }
  });
}

/**
 * The partitions in bit-reversed order: 0, Q/2, Q/4, 3Q/4 and so on. Moved slots then come from all around the ring
 * instead of one arc, so a new node receives slots from, and later shares partitions with, as many nodes as possible.
 */
function scatteredOrder(partitions: number): Uint16Array {
  const order = new Uint16Array(partitions);
  for (let size = 1; size < partitions; size *= 2) {
    const step = partitions / (2 * size);
    for (let i = 0; i < size; i++) order[size + i] = (order[i] as number) + step;
  }
  return order;
}

/**
 * Walks the ring clockwise over the nodes that are below their share. A node that reaches its share never falls below
 * it during the walker's lifetime, so it is skipped from then on.
 */
class Walker {
  readonly #ring: Ring;
  readonly #board: Board;
  readonly #shares: Int32Array;
  /**
   * For each virtual node, the first one at or after it whose node may still be below its share, or their count if
   * there is none. Skipped entries are merged (union-find), so a walk does not visit them one by one.
   */
  readonly #next: Int32Array;
  readonly #seenIn: Int32Array;
  #walks = 0;

  constructor(ring: Ring, board: Board, shares: Int32Array) {
    this.#ring = ring;
    this.#board = board;
    this.#shares = shares;
    this.#next = new Int32Array(ring.vnodes.length + 1);
    for (let i = 0; i < this.#next.length; i++) this.#next[i] = i;
    this.#seenIn = new Int32Array(ring.nodes.length);
  }

  /** The first node clockwise from the partition's start that is below its share and passes `may`, or NO_NODE. */
  first(partition: number, may: (node: number) => boolean): number {
    const total = this.#ring.vnodes.length;
    const start = firstVnodeAt(
      this.#ring.vnodes,
      partitionStart(partition, this.#board.partitions),
    );
    this.#walks++;
    let wrapped = false;
    for (let at = this.#open(start); ; at = this.#open(at + 1)) {
      if (at === total) {
        if (wrapped) return NO_NODE;
        wrapped = true;
        at = this.#open(0);
      }
      if (at === total || (wrapped && at >= start)) return NO_NODE;
      const node = this.#ring.owners[at] as number;
      if (this.#seenIn[node] === this.#walks) continue;
      this.#seenIn[node] = this.#walks;
      if (may(node)) return node;
    }
  }

  #open(vnode: number): number {
    const { owners } = this.#ring;
    let at = vnode;
    for (;;) {
      const next = this.#next[at] as number;
      if (next !== at) {
        this.#next[at] = this.#next[next] as number;
        at = next;
        continue;
      }
      if (at >= owners.length || this.#isBelow(owners[at] as number)) return at;
      this.#next[at] = at + 1;
      at++;
    }
  }

  #isBelow(node: number): boolean {
    return (this.#board.loads[node] as number) < (this.#shares[node] as number);
  }
}

function fillHoles(board: Board, walker: Walker, partition: number): void {
  while (!board.isFull(partition)) {
    const node = walker.first(
      partition,
      (candidate) => !board.owns(partition, candidate) && board.fits(partition, candidate),
    );
    if (node === NO_NODE) return;
    board.place(partition, node);
  }
}

/** Moves slots from owners above their share, furthest above first, to nodes below their share. */
function shedExcess(board: Board, walker: Walker, shares: Int32Array, partition: number): void {
  const start = partition * board.shape.copies;
  const excess = (node: number) => (board.loads[node] as number) - (shares[node] as number);
  const row = board.rows.subarray(start, start + (board.held[partition] as number));
  let above: number[] | undefined;
  for (const node of row) {
    if (excess(node) <= 0) continue;
    if (above === undefined) above = [node];
    else above.push(node);
  }
  if (above === undefined) return;
  above.sort((a, b) => excess(b) - excess(a) || a - b);
  for (const from of above) {
    const to = walker.first(partition, (candidate) => board.canSwap(partition, from, candidate));
    if (to !== NO_NODE) board.swap(partition, from, to);
  }
}

/** Uses chains of swaps for the slots that the walk could not place. */
function* settleRest(
  board: Board,
  shares: Int32Array,
  before: readonly number[][],
  order: Uint16Array,
): Steps {
  let chains: ChainFinder | undefined;
  for (const hole of order) {
    while (!board.isFull(hole)) {
      chains ??= new ChainFinder(board, shares, before);
      chains.settle({ hole });
      yield;
    }
  }
  for (let above = 0; above < shares.length; above++) {
    while ((board.loads[above] as number) > (shares[above] as number)) {
      chains ??= new ChainFinder(board, shares, before);
      chains.settle({ above });
      yield;
    }
  }
}

/** By node index, the member that owns each of the machine's partitions. Absent for a machine of one member. */
type PickedMembers = ReadonlyMap<number, ReadonlyMap<number, NodeId>>;

function* pickAllMembers(board: Board, previous: Assignment | null): Steps<PickedMembers> {
  const { machines, copies } = board.shape;
  const picked = new Map<number, ReadonlyMap<number, NodeId>>();
  if (machines.every(({ members }) => members.length === 1)) return picked;
  const owned = machines.map((): number[] => []);
  yield* eachInSteps(board.rows, (node, slot) => owned[node]?.push(Math.floor(slot / copies)));
  for (const [node, { members }] of machines.entries()) {
    if (members.length === 1) continue;
    const machine = stripedMachine(members, board.partitions);
    picked.set(node, yield* pickMembers(machine, owned[node] as number[], previous));
    yield;
  }
  return picked;
}

function ownersInRingOrder(board: Board, ring: Ring, picked: PickedMembers): Steps<Assignment> {
  const { copies } = board.shape;
  return mapInSteps({ length: board.partitions }, (_, p) => {
    const start = partitionStart(p, board.partitions);
    const row = Array.from(board.rows.subarray(p * copies, (p + 1) * copies), (node) => ({
      node,
      distance: distanceTo(ring, node, start),
    }));
    row.sort((a, b) => a.distance - b.distance || a.node - b.node);
    return row.map(({ node }) => picked.get(node)?.get(p) ?? (ring.nodes[node] as NodeId));
  });
}
