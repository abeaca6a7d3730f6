/**
 * Finds a chain of swaps for a slot that no node below its share can take, because each already owns the partition or
 * is in the wrong region. Another node then takes the slot and passes on one of its own, and so on, until the chain
 * reaches a node below its share. The search is breadth-first and counts only slots that would otherwise stay put, so
 * the chain moves the fewest of those.
 *
 * A chain always exists if shares and bounds agree: it is the augmenting path of matroid union, with the partitions as
 * matroids (Edmonds 1968; Schrijver 2003, "Combinatorial Optimization", section 42.3). A chain may safely use a
 * partition twice. The first use visited every node that it could reach, so the chain has no shortcut past the second
 * use, and then both swaps together leave a valid owner set (Schrijver, corollary 39.12a).
 */
import { assert } from "../base/assert.ts";
import { type Board, NO_NODE } from "./placement-board.ts";

/** Where a search begins: a partition that lacks an owner, or a node above its share. */
export type ChainStart = { readonly hole: number } | { readonly above: number };

export class ChainFinder {
  readonly #board: Board;
  readonly #shares: Int32Array;
  /** Owners before this assignment, by partition. */
  readonly #before: readonly (readonly number[])[];
  /** By node, the partitions that it owned before and still owns. Stays accurate: only this class edits the board. */
  readonly #kept: number[][];
  /** By node, its newly assigned partitions. They move anyway, so passing one on is free. */
  readonly #fresh: number[][];
  /** How the search reached each node: from which node (NO_NODE for the hole), and through which partition. */
  readonly #cameFrom: Int32Array;
  readonly #cameBy: Int32Array;

  constructor(board: Board, shares: Int32Array, before: readonly (readonly number[])[]) {
    this.#board = board;
    this.#shares = shares;
    this.#before = before;
    this.#kept = board.shape.machines.map(() => []);
    this.#fresh = board.shape.machines.map(() => []);
    for (let p = 0; p < board.partitions; p++) {
      for (let i = 0; i < (board.held[p] as number); i++) {
        const node = board.rows[p * board.shape.copies + i] as number;
        this.#ownedLikewise(p, node).push(p);
      }
    }
    this.#cameFrom = new Int32Array(board.shape.machines.length);
    this.#cameBy = new Int32Array(board.shape.machines.length);
  }

  /** Uses a cheapest chain to fill the hole, or to take one slot from the node that is above its share. */
  settle(start: ChainStart): void {
    const end = this.#search(start);
    assert(end !== NO_NODE, "placement found no chain of swaps: shares and bounds disagree");
    let node = end;
    const source = "above" in start ? start.above : NO_NODE;
    while (node !== source) {
      const from = this.#cameFrom[node] as number;
      this.#move(this.#cameBy[node] as number, from, node);
      node = from;
    }
  }

  #ownedLikewise(partition: number, node: number): number[] {
    const before = this.#before[partition] as readonly number[];
    return (before.includes(node) ? this.#kept : this.#fresh)[node] as number[];
  }

  #move(partition: number, from: number, to: number): void {
    if (from !== NO_NODE) {
      this.#board.remove(partition, from);
      const owned = this.#ownedLikewise(partition, from);
      owned[owned.indexOf(partition)] = owned.at(-1) as number;
      owned.pop();
    }
    this.#board.place(partition, to);
    this.#ownedLikewise(partition, to).push(partition);
  }

  /** Returns the node below its share that was reached with the fewest kept slots moved; NO_NODE if there is none. */
  #search(start: ChainStart): number {
    const unmet: number[] = [];
    const source = "above" in start ? start.above : NO_NODE;
    for (let node = 0; node < this.#shares.length; node++) {
      if (node !== source && this.#board.shape.zoneOf[node] !== NO_NODE) unmet.push(node);
    }
    let end = NO_NODE;
    let reached: number[] = [];
    if ("above" in start) reached.push(start.above);
    else end = this.#meet(unmet, reached, NO_NODE, start.hole);
    while (end === NO_NODE && reached.length > 0) {
      // First visit the nodes reachable without moving another kept slot, then those that cost one more.
      end = this.#expand(unmet, reached, this.#fresh, reached);
      const dearer: number[] = [];
      if (end === NO_NODE) end = this.#expand(unmet, reached, this.#kept, dearer);
      reached = dearer;
    }
    return end;
  }

  #expand(unmet: number[], reached: number[], owned: number[][], next: number[]): number {
    for (let head = 0; head < reached.length; head++) {
      const from = reached[head] as number;
      for (const partition of owned[from] as number[]) {
        if (unmet.length === 0) return NO_NODE;
        const end = this.#meet(unmet, next, from, partition);
        if (end !== NO_NODE) return end;
      }
    }
    return NO_NODE;
  }

  /** Enqueues the nodes that may take the slot. Returns the first one that is below its share, or NO_NODE. */
  #meet(unmet: number[], queue: number[], from: number, partition: number): number {
    const board = this.#board;
    let kept = 0;
    let end = NO_NODE;
    for (const node of unmet) {
      const may =
        from === NO_NODE
          ? !board.owns(partition, node) && board.fits(partition, node)
          : board.canSwap(partition, from, node);
      if (!may) {
        unmet[kept++] = node;
        continue;
      }
      this.#cameFrom[node] = from;
      this.#cameBy[node] = partition;
      queue.push(node);
      if ((board.loads[node] as number) < (this.#shares[node] as number)) {
        end = node;
        break;
      }
    }
    unmet.length = end === NO_NODE ? kept : 0;
    return end;
  }
}
