/**
 * Decides which faults may be injected. Durability is promised only while fewer than W of the nodes that acknowledged a
 * write lose it. Where a key's owners lie on different machines, all nodes of a machine count as one. Damage counts
 * until it is repaired. The last good copy of a write that was or may yet be acknowledged is never destroyed, whether
 * an owner or a fallback holds it. So every fault is survivable, and any loss is a bug.
 */

import { covers } from "../../src/core/records/context.ts";
import { decodeHead } from "../../src/core/records/record-codec.ts";
import type { Context, Dot } from "../../src/core/records/version.ts";
import type { DiskRow } from "../../src/env/disk.ts";
import { decodeHintNote } from "../../src/replication/replica/hint-note.ts";
import type { Mint } from "./checkers/dot-reuse.ts";
import { heldAt, holdsAll, isHintSideTable } from "./holdings.ts";
import type { KeyState } from "./key-state.ts";
import type { Ledger } from "./ledger.ts";
import { areApart, machinesAmong, trueLabels } from "./machines/labels.ts";
import { machinesOf } from "./machines/sharing.ts";
import { fewestCopies, setsDuring } from "./ring/owner-sets.ts";
import { largeNamesOf, type SimNode } from "./sim-node.ts";
import { majority } from "./terms.ts";

/** Node indexes of the current voters, and of each set that a step may be choosing instead. */
type VoterSets = readonly (readonly number[])[];

export class FaultAtlas {
  /** True if the node's copy of the key counts in quorums. */
  isCounting: (node: number, key: KeyState) => boolean = () => false;
  /** `node/key` of damaged copies of atomic keys and counters. They are repaired when they count again. */
  readonly #uncounted = new Set<string>();
  readonly #ledger: Ledger;
  readonly #nodes: readonly SimNode[];
  readonly #fewestOwners: number;
  readonly #voters: () => VoterSets | null;
  /** By `node/key`: the dots that a damaged copy must cover again to count as repaired. */
  readonly #damage = new Map<string, readonly Dot[]>();
  /** Nodes that have ever lost their database, or a part of it. */
  readonly bereft = new Set<number>();
  /** Writes that a watcher has been shown. They were on a majority, so they are promised like acknowledged ones. */
  readonly shown = new Set<Mint>();
  /** Corrupt rows, in any disk image. */
  readonly #rottenRows = new WeakSet<DiskRow>();

  /** `fewestOwners` is the smallest owner count of any shard. `voters` returns null in worlds without rebalancing. */
  constructor(
    ledger: Ledger,
    nodes: readonly SimNode[],
    fewestOwners: number,
    voters: () => VoterSets | null = () => null,
  ) {
    this.#voters = voters;
    this.#ledger = ledger;
    this.#nodes = nodes;
    this.#fewestOwners = fewestOwners;
    ledger.onCommitted.push((node, key, context) => {
      this.#repaired(node, key, context);
      this.#withdrawFileDamage(node, key);
    });
  }

  /** True if another owner lacks an acknowledged write, so that losing this copy leaves few good ones. */
  hurts(node: number, key: KeyState): boolean {
    return key.owners.some((owner) => {
      if (owner === node) return false;
      const contexts = this.#contextsAt(owner, key);
      const dots = key.kind === "plain" ? ackedDots(key) : this.#contextsAt(node, key).flat();
      return dots.some((dot) => !contexts.some((context) => covers(context, dot)));
    });
  }

  /** True if the node has corrupt rows. */
  isRotten(node: number): boolean {
    return [...this.#ledger.rotten].some((copyId) => copyId.startsWith(`${node}/`));
  }

  isRottenRow(row: DiskRow): boolean {
    return this.#rottenRows.has(row);
  }

  mayForgetRow(node: number, key: KeyState): boolean {
    if (this.#ledger.rotten.has(`${node}/${key.name}`)) return false;
    // A row that is not durable is only in memory yet.
    if (this.#nodes[node]?.rowOf(key) !== this.#nodes[node]?.durableRowOf(key)) return false;
    const voters = this.#voters();
    if (voters !== null && !this.#mayLoseMembers([node], voters)) return false;
    return this.#survivable([node], key);
  }

  mayLoseDatabase(node: number): boolean {
    return this.mayLoseDatabases([node]);
  }

  /** All at once. REQUIRES: the nodes share a machine. */
  mayLoseDatabases(nodes: readonly number[]): boolean {
    const voters = this.#voters();
    if (!(voters === null ? this.#mayLoseOne() : this.#mayLoseMembers(nodes, voters))) return false;
    const keys = new Set(nodes.flatMap((node) => this.keysAt(node)));
    return [...keys].every((key) => this.#survivable(nodes, key));
  }

  /** Without rebalancing the nodes have their labels from the start, so a machine has one voter and one owner at most. */
  #mayLoseOne(): boolean {
    const storage = this.#nodes.filter((other) => other.role === "storage");
    const lost = machinesOf(storage.filter(hasLostData)).length;
    // In the worst case all lost machines have voters, and owners of the same shard.
    const sizes = [this.#fewestOwners, machinesOf(storage).length];
    return sizes.every((all) => mayLoseOneMore(all, lost));
  }

  /**
   * For rebalancing worlds: only a minority of the voters, and of each shard's owners, may be lost or rebuilding. A
   * dead node counts as lost for as long as the layout names it.
   */
  #mayLoseMembers(nodes: readonly number[], voters: VoterSets): boolean {
    if (nodes.some((node) => this.#nodes[node]?.part !== "here")) return false;
    const isLost = (index: number): boolean => {
      const one = this.#nodes[index];
      if (one === undefined || one.part === "gone") return true;
      // A node with a corrupt row is rebuilding too.
      return hasLostData(one) || this.isRotten(index);
    };
    for (const set of voters) {
      const left = set.filter((index) => !nodes.includes(index) && !isLost(index));
      if (left.length < majority(set.length)) return false;
    }
    const keys = [...this.#ledger.keys.values()];
    const owners = [...new Set(keys.flatMap((key) => key.owners))];
    const lost = owners.filter((owner) => !nodes.includes(owner) && isLost(owner));
    return this.#failures(nodes, lost, keys) < majority(Math.min(...keys.map(fewestCopies)));
  }

  /** How many failures it is for these keys if the nodes of one machine fail, beside the `damaged` ones. */
  #failures(
    nodes: readonly number[],
    damaged: readonly number[],
    keys: readonly KeyState[],
  ): number {
    const labels = trueLabels(this.#nodes);
    const sets = keys.flatMap((key) => setsDuring(key, { startMs: Number.POSITIVE_INFINITY }));
    if (sets.every((set) => areApart(labels, set)))
      return machinesAmong(labels, [...nodes, ...damaged]);
    const owners = sets.map((set) => set.filter((owner) => nodes.includes(owner)).length);
    return damaged.length + Math.max(1, ...owners);
  }

  forgotRow(node: number, key: KeyState): void {
    this.#ledger.rotten.add(`${node}/${key.name}`);
    const row = this.#nodes[node]?.rowOf(key);
    if (row !== undefined) this.#rottenRows.add(row);
    this.#mark(node, key);
  }

  /** Records damage to a large value's file. The row's head is still valid. */
  lostValue(node: number, key: KeyState): void {
    this.#mark(node, key);
  }

  /** `keys` are the keys that the node held before. REQUIRES: the fault has been applied to the disk. */
  lostDatabase(node: number, keys: readonly KeyState[]): void {
    this.bereft.add(node);
    for (const key of keys) {
      const row = this.#nodes[node]?.rowOf(key);
      const copyId = `${node}/${key.name}`;
      // A power cut may undo the commit that had repaired a corrupt row.
      if (row !== undefined && this.#rottenRows.has(row)) this.#ledger.rotten.add(copyId);
      else this.#ledger.rotten.delete(copyId);
      this.#mark(node, key);
    }
  }

  /** Keys that this node owns or holds a copy of. */
  keysAt(node: number): KeyState[] {
    const side = this.#nodes[node]?.disk.sideRows() ?? [];
    return [...this.#ledger.keys.values()].filter(
      (key) =>
        key.owners.includes(node) ||
        (key.moves.length > 0 && this.#nodes[node]?.rowOf(key) !== undefined) ||
        side.some((row) => this.#ledger.keyOf(row)?.name === key.name),
    );
  }

  #mark(node: number, key: KeyState): void {
    if (key.kind !== "plain") this.#uncounted.add(`${node}/${key.name}`);
    const contexts = this.#contextsAt(node, key);
    const dots = this.#promisedDots(key).filter(
      (dot) => !contexts.some((context) => covers(context, dot)),
    );
    if (dots.length > 0) this.#damage.set(`${node}/${key.name}`, dots);
  }

  #repaired(node: number, key: KeyState, context: Context): void {
    const copyId = `${node}/${key.name}`;
    const dots = this.#missing(copyId, key);
    if (dots?.every((dot) => covers(context, dot))) this.#damage.delete(copyId);
  }

  /**
   * A write may join a row whose large value is corrupt without the node knowing. With W = 1 that damaged row is its
   * only promised copy, which exceeds the budget. Nothing has read the damage yet, so it is undone.
   */
  #withdrawFileDamage(node: number, key: KeyState): void {
    const one = this.#nodes[node];
    if (one?.valueFiles.wereUsed !== true || this.#ledger.rotten.has(`${node}/${key.name}`)) return;
    const row = one.rowOf(key);
    if (row === undefined || !one.lacksValue(row)) return;
    const others = this.#nodes.filter(({ index }) => index !== node);
    const contexts = others.flatMap(({ index }) => this.#contextsAt(index, key, [node]));
    const isOnlyHere = (dot: Dot): boolean => {
      const mint = key.dots.of(dot);
      if (mint === undefined || this.#ledger.op(mint.op).needed > 1) return false;
      return !contexts.some((context) => covers(context, dot));
    };
    if (!this.#promisedDots(key).some(isOnlyHere)) return;
    for (const name of largeNamesOf(row)) one.valueFiles.mend(name);
  }

  /** Undefined if no dot is missing. Dots that were reaped since do not count. */
  #missing(copyId: string, key: KeyState): readonly Dot[] | undefined {
    const dots = this.#damage.get(copyId)?.filter((dot) => !isForgotten(key, dot));
    return dots?.length === 0 ? undefined : dots;
  }

  /** A fallback's loss counts as repaired once a majority of the owners has the data. */
  #isDamaged(node: number, key: KeyState): boolean {
    const row = this.#nodes[node]?.rowOf(key);
    if (row !== undefined && this.#nodes[node]?.lacksValue(row) === true) return true;
    const dots = this.#missing(`${node}/${key.name}`, key);
    if (dots === undefined || key.owners.includes(node)) return dots !== undefined;
    const covering = key.owners.filter((owner) => {
      const contexts = this.#contextsAt(owner, key);
      return dots.every((dot) => contexts.some((context) => covers(context, dot)));
    });
    return covering.length < majority(key.owners.length);
  }

  /**
   * An atomic key may lose any minority of its copies, even the only one of a ballot. A counter must also keep every
   * share, because any of them may have been acknowledged at `consistency=one`.
   */
  #isKindSurvivable(nodes: readonly number[], key: KeyState): boolean {
    const others = [
      ...new Set(setsDuring(key, { startMs: Number.POSITIVE_INFINITY }).flat()),
    ].filter((index) => !nodes.includes(index));
    for (const index of others) {
      const copyId = `${index}/${key.name}`;
      if (this.#uncounted.has(copyId) && this.isCounting(index, key))
        this.#uncounted.delete(copyId);
    }
    const whole = others.filter((index) => !this.#uncounted.has(`${index}/${key.name}`));
    const damaged = others.filter((index) => !whole.includes(index));
    if (this.#failures(nodes, damaged, [key]) >= majority(fewestCopies(key))) return false;
    if (key.kind === "atomic") return true;
    const rows = nodes.flatMap((node) => {
      const one = this.#nodes[node];
      const own = this.#ledger.rotten.has(`${node}/${key.name}`) ? undefined : one?.rowOf(key);
      return [own, ...(one?.disk.sideRows() ?? [])];
    });
    const dots = rows.flatMap((row) =>
      row !== undefined && this.#ledger.keyOf(row) === key ? decodeHead(row.head).context : [],
    );
    return (key.moves.at(-1)?.writes ?? [key.owners]).every((set) => {
      const kept = set.flatMap((index) =>
        whole.includes(index) ? this.#contextsAt(index, key) : [],
      );
      return dots.every((dot) => kept.some((context) => covers(context, dot)));
    });
  }

  #survivable(nodes: readonly number[], key: KeyState): boolean {
    if (key.kind !== "plain") return this.#isKindSurvivable(nodes, key);
    const others = this.#nodes.map((one) => one.index).filter((index) => !nodes.includes(index));
    const damaged = others.filter((index) => this.#isDamaged(index, key));
    if (this.#failures(nodes, damaged, [key]) >= majority(fewestCopies(key))) return false;
    const contexts = others.flatMap((index) =>
      this.#contextsAt(index, key, [...nodes, ...damaged]),
    );
    return this.#promisedDots(key).every((dot) => contexts.some((context) => covers(context, dot)));
  }

  /**
   * Includes committed writes that are still pending, because their response may be in flight. With W = 1 the promise
   * rests on that single copy.
   */
  #promisedDots(key: KeyState): Dot[] {
    const unacknowledged = [...key.dots.mints].filter(
      (mint) =>
        this.shown.has(mint) || (mint.durable && this.#ledger.op(mint.op).status === "pending"),
    );
    const dots = unacknowledged.map((mint) => mint.dot).filter((dot) => !isForgotten(key, dot));
    return [...ackedDots(key), ...dots];
  }

  /**
   * A fallback drops a hint once W owners have said that they hold it, and that response may be in flight. So a hint is
   * no copy of its own if W of the `failing` nodes have held it.
   */
  #contextsAt(node: number, key: KeyState, failing: readonly number[] = []): Context[] {
    const contexts: Context[] = [];
    const one = this.#nodes[node];
    const row = this.#ledger.rotten.has(`${node}/${key.name}`) ? undefined : one?.durableRowOf(key);
    const isWhole = row !== undefined && !this.#rottenRows.has(row) && !one?.lacksValue(row);
    if (isWhole && key.owners.includes(node)) contexts.push(decodeHead(row.head).context);
    for (const side of one?.disk.durableSideRows() ?? []) {
      if (!isHintSideTable(side.sideTable) || one?.lacksValue(side) === true) continue;
      if (this.#ledger.keyOf(side) !== key) continue;
      const { context } = decodeHead(side.head);
      const holders = failing.filter((index) => holdsAll(heldAt(key, index), context));
      if (holders.length < decodeHintNote(side.note).needed) contexts.push(context);
    }
    return contexts;
  }
}

/** A second node may be lost while the first is rebuilding only if an intact majority remains. */
export function mayLoseOneMore(all: number, lost: number): boolean {
  return lost === 0 || all - lost - 1 >= majority(all);
}

function hasLostData(node: SimNode): boolean {
  return node.rebuilding || node.abstains || node.isSetBack || node.mayBeReported;
}

function ackedDots(key: KeyState): Dot[] {
  return key.acked
    .flatMap((op) => (key.mintsOf.get(op.id) ?? []).map((mint) => mint.dot))
    .filter((dot) => !isForgotten(key, dot));
}

function isForgotten(key: KeyState, dot: Dot): boolean {
  if (key.forgotten.size === 0) return false;
  const mint = key.dots.of(dot);
  return mint !== undefined && key.forgotten.has(mint);
}
