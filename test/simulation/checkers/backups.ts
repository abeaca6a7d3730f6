/**
 * A cluster backup without gaps must hold every write that was acknowledged at quorum before it began, or a write that
 * replaced it. It must hold no value that those writes replaced, even if their tombstones have been reaped since.
 */
import { covers } from "../../../src/core/records/context.ts";
import { decodeHead } from "../../../src/core/records/record-codec.ts";
import type { Op } from "../history.ts";
import { isHintSideTable } from "../holdings.ts";
import { isDoubled, type KeyState, metWeakOwner } from "../key-state.ts";
import { isSurelyLive, isSurelyOver, type Reading } from "../lifetimes.ts";
import { areApart, machinesAmong, trueLabels } from "../machines/labels.ts";
import { asksMajority, fewestNeeded, setsDuring } from "../ring/owner-sets.ts";
import type { SimNode } from "../sim-node.ts";
import { majority } from "../terms.ts";
import type { World } from "../world.ts";
import { holdersOf } from "./machines.ts";

export interface BackedUpKey {
  readonly namespace: number;
  readonly name: string;
  /** The writes whose values it holds. */
  readonly values: readonly number[];
}

/** What one backup owes. It begins when this is constructed. */
export class BackupPromise {
  readonly startMs: number;
  readonly #world: World;
  readonly #name: string;
  readonly #owed = new Set<Op>();

  /** When the oldest point that an increment builds on began. Null for a full backup. */
  #chainStartMs: number | null = null;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#name = name;
    this.startMs = world.nowMs;
    for (const key of world.ledger.keys.values()) {
      for (const write of key.acked) {
        if (key.strong.includes(write) || asksMajority(key, write)) this.#owed.add(write);
      }
    }
    this.excuseLosses();
  }

  /**
   * A rebuild restores only what a majority of the owners had. A sloppy write that has lost a copy, or whose replication
   * factor has risen, is on too few nodes for the backup's count. Call this before and after each page.
   */
  excuseLosses(): void {
    const { ledger, nodes } = this.#world;
    for (const write of this.#owed) {
      const key = ledger.key(write.key);
      if (key.strong.includes(write) || ledger.mayBeReaped(key, write.id)) continue;
      const needed = majority(Math.max(...setsDuring(key, this).map((set) => set.length)));
      const holders = nodes.filter((node) => this.#holds(node, key, write));
      if (this.#failuresToLose(key, write, holders, needed) >= needed) continue;
      this.#owed.delete(write);
      this.#world.excuse("sloppy write in a backup", write.id);
    }
  }

  /**
   * Counts machines, except for a write that has never had a quorum of them because it is older than the labels. That
   * one is owed while enough nodes have it.
   */
  #failuresToLose(key: KeyState, write: Op, holders: readonly SimNode[], needed: number): number {
    const labels = key.moves.at(-1)?.labels ?? trueLabels(this.#world.nodes);
    const indexes = holders.map(({ index }) => index);
    if (areApart(labels, indexes)) return holders.length;
    const isOlder =
      fewestNeeded(key, write) >= needed && machinesAmong(labels, holdersOf(key, write)) < needed;
    return isOlder ? holders.length : machinesAmong(labels, indexes);
  }

  /** REQUIRES: the backup is complete, and no page had a gap. */
  judge(entries: readonly BackedUpKey[], chainStartMs: number | null = null): void {
    const { ledger } = this.#world;
    this.#chainStartMs = chainStartMs;
    const held = new Map<KeyState, readonly number[]>();
    for (const { namespace, name, values } of entries) {
      const key = ledger.keys.get(name);
      if (key?.namespace !== namespace) this.#report(`holds ${name}, which nobody wrote`);
      else if (held.has(key)) this.#report(`holds ${name} twice`);
      else held.set(key, values);
    }
    for (const key of ledger.keys.values()) {
      const values = held.get(key) ?? [];
      for (const id of values) this.#judgeValue(key, id);
      if (new Set(values).size < values.length) this.#report(`holds a value of ${key.name} twice`);
      if (metWeakOwner(ledger, key, this.#reading)) continue;
      for (const write of key.acked) if (this.#owed.has(write)) this.#judgeOwed(key, write, values);
    }
  }

  /** An entry of a chain was read at some time since its full point began. */
  get #reading(): Reading {
    return {
      id: this.#name,
      startMs: this.#chainStartMs ?? this.startMs,
      endMs: this.#world.nowMs,
    };
  }

  #judgeValue(key: KeyState, id: number): void {
    const put = this.#world.ledger.ops[id];
    if (put?.kind !== "put" || put.key !== key.name || put.status === "fail") {
      this.#report(`holds a value of ${key.name} that nobody put there`);
    } else if (!isDoubled(key, id) && isSurelyOver(this.#world, put, this.#reading)) {
      this.#report(`holds op ${id} of ${key.name}, which had expired`);
    }
  }

  #judgeOwed(key: KeyState, write: Op, values: readonly number[]): void {
    const world = this.#world;
    const { ledger } = world;
    for (const id of values) {
      if (write.past?.has(id) !== true || isDoubled(key, id) || isDoubled(key, write.id)) continue;
      this.#report(`holds op ${id} of ${key.name}, which op ${write.id} had replaced`);
    }
    if (ledger.mayBeReaped(key, write.id)) {
      world.count("backup after a reap");
      return;
    }
    if (values.includes(write.id) && !key.strong.includes(write)) {
      world.count("backup held a sloppy write");
    }
    // A backup leaves out deletes and expired values, so any that may have happened explains an absence.
    const isAccountedFor = (op: Op): boolean =>
      values.includes(op.id) || op.kind === "delete" || !isSurelyLive(world, op, this.#reading);
    const replaces = (op: Op): boolean => op.past?.has(write.id) === true;
    if (isAccountedFor(write) || ledger.ops.filter(replaces).some(isAccountedFor)) return;
    this.#report(
      `lacks op ${write.id} of ${key.name}, acknowledged at ${write.endMs} by ${write.acks} owners and ${write.fallbacks} fallbacks`,
    );
  }

  /** True if an intact row or hint of the node has the write, or has replaced it. */
  #holds(node: SimNode, key: KeyState, write: Op): boolean {
    if (node.part === "gone" || node.isSetBack) return false;
    const { ledger } = this.#world;
    const own = ledger.rotten.has(`${node.index}/${key.name}`) ? undefined : node.rowOf(key);
    const hints = node.disk
      .sideRows()
      .filter((row) => isHintSideTable(row.sideTable) && ledger.keyOf(row) === key);
    const mints = key.mintsOf.get(write.id) ?? [];
    return [own, ...hints].some(
      (row) =>
        row !== undefined &&
        !node.lacksValue(row) &&
        mints.some(({ dot }) => covers(decodeHead(row.head).context, dot)),
    );
  }

  #report(text: string): void {
    this.#world.violate("backups", `${this.#name}, begun at ${this.startMs}, ${text}`);
  }
}
