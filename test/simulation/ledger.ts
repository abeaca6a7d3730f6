/**
 * The ground truth of a run: every client operation and every write to any disk. The checkers read it, and the fault
 * atlas uses it to decide what may be damaged.
 */

import { utf8Decode } from "../../src/core/base/bytes.ts";
import type { Hash64 } from "../../src/core/base/hasher.ts";
import { covers, equalDots } from "../../src/core/records/context.ts";
import { bytesOfValue, largeValueOf } from "../../src/core/records/large-value.ts";
import { holds } from "../../src/core/records/record.ts";
import { decodeRecord } from "../../src/core/records/record-codec.ts";
import type { CausalRecord, Context, Sibling } from "../../src/core/records/version.ts";
import type { DiskRow, SideRow } from "../../src/env/disk.ts";
import { isFreed, type Mint, writtenDotOf } from "./checkers/dot-reuse.ts";
import type { Report } from "./checkers/report.ts";
import { Excused } from "./excuses.ts";
import { idOfValue, type Op, readsFirst } from "./history.ts";
import { isHintSideTable, OWN_ROWS } from "./holdings.ts";
import { type KeyState, newKeyState, type Space } from "./key-state.ts";
import type { DiskObserver } from "./observed-disk.ts";

const NO_NOTE = new Uint8Array();

interface Pending {
  readonly mints: { readonly key: KeyState; readonly mint: Mint }[];
  readonly contexts: {
    readonly key: KeyState;
    readonly context: Context;
    readonly sideTable: string;
    readonly note: Uint8Array;
    readonly generations: readonly number[];
  }[];
  /** Calls of `onKindCommitted`. */
  readonly kindRows: (() => void)[];
  /** Rows that would be readable again after the commit. */
  readonly healed: string[];
}

/** A new dot, and the record that it came with. */
export interface Minted {
  readonly mint: Mint;
  readonly record: CausalRecord;
}

interface WriteSite {
  readonly node: number;
  readonly sideTable: string;
  /** The note stored with a side row. Empty for a node's own row. */
  readonly note: Uint8Array;
  /** There was a row before. */
  readonly existed: boolean;
  /** The previous row was readable, and is all that the coordinator held. */
  readonly isWhole: boolean;
}

export class Ledger {
  readonly ops: Op[] = [];
  readonly keys = new Map<string, KeyState>();
  /** Rows that were made unreadable: `node/key`. */
  readonly rotten = new Set<string>();
  /** Called for each row, once it is durable. */
  readonly onCommitted: ((
    node: number,
    key: KeyState,
    context: Context,
    sideTable: string,
    note: Uint8Array,
    generations: readonly number[],
  ) => void)[] = [];
  /** Called for each new dot, before its past is recorded. */
  onMinted: (op: Op, key: KeyState, minted: Minted) => void = () => undefined;
  /** Called for each tombstone of a freed value that a node writes. */
  onFreed: (key: KeyState, record: CausalRecord, tombstone: Sibling) => void = () => undefined;
  /** Called for each durable record of a key that is not plain. `minted` is the node's own last dot. */
  onKindCommitted: (
    node: number,
    key: KeyState,
    record: CausalRecord,
    minted: DiskRow["minted"],
  ) => void = () => undefined;
  /** Called when a node deletes one of its own rows. */
  onRowDropped: (node: number, row: DiskRow) => void = () => undefined;
  /** Called when a node deletes a hint, and when it sets a meta row. */
  onHintDropped: (node: number, row: SideRow) => void = () => undefined;
  onNoted: (node: number, name: string) => void = () => undefined;
  /** The generations of the key's owners, as the node knows them now. */
  generationsAt: (node: number, key: KeyState) => readonly number[] = () => [];
  /** How often the node has started. */
  startOf: (node: number) => number = () => 0;
  /** Called for each row that a node writes. */
  onWrote: (node: number, row: DiskRow) => void = () => undefined;
  /** True if a large value of the row is damaged. Once the node notices, it treats the row as corrupt. */
  lacksValue: (node: number, row: Pick<DiskRow, "head" | "body">) => boolean = () => false;
  sideRowsOf: (node: number) => readonly SideRow[] = () => [];
  readonly excused: Excused;
  readonly #report: Report;
  readonly #count: (state: string) => void;
  readonly #pending = new Map<number, Pending>();
  /** By node: the commits that wait for their fsync, oldest first. Undefined for one that has no row of a key. */
  readonly #syncing = new Map<number, (Pending | undefined)[]>();
  readonly #byDigest = new Map<string, number>();
  readonly #byValue = new Map<string, number>();

  constructor(parts: {
    readonly report: Report;
    readonly count: (state: string) => void;
  }) {
    this.#report = parts.report;
    this.#count = parts.count;
    this.excused = new Excused(parts.count);
  }

  addKey(name: string, space: Space): KeyState {
    const key = newKeyState(name, space, this.#report);
    this.keys.set(name, key);
    return key;
  }

  /** A tombstone has no value, so the digest of its Idempotency-Key identifies its write. */
  registerDigest(digest: string, op: number): void {
    this.#byDigest.set(digest, op);
  }

  /** Checkers do not read the files of large values, so the hash identifies the write. */
  registerValue({ hi, lo }: Hash64, op: number): void {
    this.#byValue.set(`${hi}.${lo}`, op);
  }

  key(name: string): KeyState {
    const key = this.keys.get(name);
    if (key === undefined) throw new Error(`The simulator knows no key ${name}`);
    return key;
  }

  op(id: number): Op {
    const op = this.ops[id];
    if (op === undefined) throw new Error(`The history has no operation ${id}`);
    return op;
  }

  /** True while this node has written something that is not committed, a dot of its own or a peer's record. */
  hasUncommitted(node: number, what: "dot" | "row"): boolean {
    const pending = this.#pending.get(node);
    if (pending === undefined) return false;
    return what === "row" || pending.mints.length + pending.kindRows.length > 0;
  }

  /** True while this node has written a row that is not durable. */
  hasUndurable(node: number): boolean {
    return this.#pending.has(node) || this.#syncingOf(node).some((one) => one !== undefined);
  }

  observerFor(node: number): DiskObserver {
    return {
      wrote: (row, old) => this.#wrote(node, row, old),
      wroteSideRow: (row, old) => this.#wroteSideRow(node, row, old),
      deleted: (row) => this.#deleted(node, row),
      deletedSideRow: (row) => this.onHintDropped(node, row),
      noted: (name) => this.onNoted(node, name),
      committed: (isDurable = true) => {
        const pending = this.#pending.get(node);
        this.#pending.delete(node);
        if (isDurable) this.#durable(node, pending);
        else this.#syncingOf(node).push(pending);
      },
      rolledBack: () => this.rolledBack(node),
    };
  }

  /** Discards the node's open transaction, after a full disk or a crash. */
  rolledBack(node: number): void {
    this.#undo(node, this.#pending.get(node));
    this.#pending.delete(node);
  }

  /** The node's oldest commits that waited for an fsync are durable. */
  synced(node: number, commits: number): void {
    for (const pending of this.#syncingOf(node).splice(0, commits)) this.#durable(node, pending);
  }

  /** A power cut has undone the node's newest commits, which waited for an fsync. */
  lost(node: number, commits: number): void {
    for (let i = 0; i < commits; i++) this.#undo(node, this.#syncingOf(node).pop());
  }

  #undo(node: number, pending: Pending | undefined): void {
    const kept = this.#syncingOf(node).flatMap((one) => one?.mints ?? []);
    for (const { key, mint } of pending?.mints ?? []) {
      if (kept.some((other) => other.mint === mint)) continue;
      mint.writtenAt.delete(node);
      if (mint.durable || mint.writtenAt.size > 0) continue;
      key.dots.takeBack(mint);
      const others = (key.mintsOf.get(mint.op) ?? []).filter((other) => other !== mint);
      if (others.length > 0) key.mintsOf.set(mint.op, others);
      else key.mintsOf.delete(mint.op);
      this.op(mint.op).past = pastOfAll(others);
    }
    for (const copyId of pending?.healed ?? []) this.rotten.add(copyId);
  }

  /** The id of the delete with this digest of its Idempotency-Key, or -1. */
  opOfDigest(digest: string): number {
    return this.#byDigest.get(digest) ?? -1;
  }

  /** The id of the write behind a sibling, or -1 if there is none. */
  opOf(sibling: Sibling): number {
    if (isFreed(sibling)) return this.#ofFreed(sibling);
    if (sibling.deleted) return this.opOfDigest(sibling.idempotencyKey);
    if (largeValueOf(sibling) !== null) {
      const { hi, lo } = sibling.valueHash;
      return this.#byValue.get(`${hi}.${lo}`) ?? -1;
    }
    return sibling.value === null ? -1 : idOfValue(utf8Decode(bytesOfValue(sibling)));
  }

  /** Epochs are not shared between keys, so a dot names one write among all. */
  #ofFreed(tombstone: Sibling): number {
    const dot = writtenDotOf(tombstone);
    const mints = Array.from(this.keys.values(), ({ dots }) => dots.of(dot));
    return mints.find((mint) => mint?.sibling.stamp === tombstone.stamp)?.op ?? -1;
  }

  /** All writes that a context covers. */
  seenBy(key: KeyState, context: Context): Set<number> {
    const seen = new Set<number>();
    for (const mint of key.dots.covered(context)) {
      seen.add(mint.op);
      for (const id of mint.past) seen.add(id);
    }
    return seen;
  }

  /** The dots in a context that no other dot in it replaces: the siblings that it stands for. */
  maximal(key: KeyState, context: Context): Mint[] {
    const covered = key.dots.covered(context);
    const replaced = new Set<number>();
    for (const mint of covered) {
      for (const id of mint.past) replaced.add(id);
    }
    return covered.filter((mint) => !replaced.has(mint.op));
  }

  /** Undefined if the row's key is not one of the workload's. */
  keyOf(row: { readonly namespace: number; readonly key: Uint8Array }): KeyState | undefined {
    const key = this.keys.get(utf8Decode(row.key));
    return key?.namespace === row.namespace ? key : undefined;
  }

  /** True if a row that covered the write was reaped, so that the write may be gone without a trace. */
  mayBeReaped(key: KeyState, id: number): boolean {
    return key.mintsOf.get(id)?.some((mint) => key.forgotten.has(mint)) === true;
  }

  #wrote(node: number, row: DiskRow, old: DiskRow | undefined): void {
    const key = this.keyOf(row);
    if (key === undefined) return;
    const copyId = `${node}/${key.name}`;
    const before =
      old === undefined || this.rotten.has(copyId) || this.lacksValue(node, old)
        ? null
        : decodeRecord(old.head, old.body);
    if (this.rotten.delete(copyId)) {
      this.#pendingOf(node).healed.push(copyId);
      this.#count("unreadable row written anew");
    }
    const existed = old !== undefined;
    const isWhole = before !== null;
    this.#inspect(key, row, before, {
      node,
      sideTable: OWN_ROWS,
      note: NO_NOTE,
      existed,
      isWhole,
    });
  }

  /** Records a hint or another side row. */
  #wroteSideRow(node: number, row: SideRow, old: SideRow | undefined): void {
    const key = this.keyOf(row);
    if (key === undefined) return;
    const before = old === undefined ? null : decodeRecord(old.head, old.body);
    // The coordinator's state may be spread over several side tables.
    const { sideTable, note } = row;
    this.#inspect(key, row, before, { node, sideTable, note, existed: false, isWhole: false });
  }

  /** A row was reaped, or discarded as unreadable. */
  #deleted(node: number, row: DiskRow): void {
    const key = this.keyOf(row);
    if (key === undefined) return;
    this.onRowDropped(node, row);
    const copyId = `${node}/${key.name}`;
    if (this.rotten.delete(copyId)) this.#pendingOf(node).healed.push(copyId);
    this.#count("row deleted");
    if (key.kind !== "plain" && key.owners.includes(node)) this.#count(`${key.kind} row deleted`);
  }

  /** Identifies and checks the siblings of every record written to any disk. */
  #inspect(key: KeyState, row: DiskRow, before: CausalRecord | null, site: WriteSite): void {
    const record = decodeRecord(row.head, row.body);
    const { node, sideTable, note } = site;
    this.onWrote(node, row);
    const pending = this.#pendingOf(node);
    const generations = this.generationsAt(node, key);
    pending.contexts.push({ key, context: record.context, sideTable, note, generations });
    if (key.kind !== "plain") {
      const minted = sideTable === OWN_ROWS ? row.minted : null;
      pending.kindRows.push(() => this.onKindCommitted(node, key, record, minted));
      return;
    }
    if (record.siblings.length > 1) this.#count("siblings");
    for (const sibling of record.siblings) {
      if (isFreed(sibling)) {
        this.onFreed(key, record, sibling);
        continue;
      }
      const id = this.opOf(sibling);
      if (id < 0) {
        this.#report("phantom", `node ${node} stores a sibling of ${key.name} that nobody wrote`);
        continue;
      }
      const at = { node, start: this.startOf(node) };
      const mint = key.dots.wrote(at, row, sibling, id, record.context);
      const early = mint ?? key.dots.of(sibling.dot);
      if (early === undefined || early.durable) continue;
      pending.mints.push({ key, mint: early });
      early.writtenAt.add(node);
      if (mint === null) this.#broughtBack(key, early);
      else this.#minted(key, mint, record, before, site);
    }
  }

  /** The put sent this dot before its commit, and the coordinator has rolled it back since. */
  #broughtBack(key: KeyState, mint: Mint): void {
    const mints = key.mintsOf.get(mint.op) ?? [];
    if (mints.includes(mint)) return;
    mints.push(mint);
    key.mintsOf.set(mint.op, mints);
    this.op(mint.op).past = pastOfAll(mints);
  }

  /** Records what the write behind a new dot replaces, and checks that its client had seen all of that. */
  #minted(
    key: KeyState,
    mint: Mint,
    record: CausalRecord,
    before: CausalRecord | null,
    site: WriteSite,
  ): void {
    const op = this.op(mint.op);
    const mints = key.mintsOf.get(op.id);
    if (mints === undefined) key.mintsOf.set(op.id, [mint]);
    else {
      mints.push(mint);
      const isKnown =
        before?.siblings.some(
          (one) => this.opOf(one) === op.id && !this.#isSideRowReplaced(site.node, key, one),
        ) === true;
      if (op.repeats > 0 && !isKnown) this.excused.add("plain retry executed again", op.id);
      else
        this.#report("duplicates", `op ${op.id} of ${key.name} was executed ${mints.length} times`);
    }
    if (op.status === "fail") {
      this.#report(
        "honest-responses",
        `op ${op.id} of ${key.name} took effect after it was refused`,
      );
    }
    if (site.existed && mint.dot.counter === 1) this.#count("new epoch on a row that existed");
    const past = this.#pastOf(key, op, mint, record, site.isWhole ? before : null);
    this.onMinted(op, key, { mint, record });
    mint.past = past;
    op.past = pastOfAll(key.mintsOf.get(op.id) ?? []);
    for (const sibling of before?.siblings ?? []) {
      const lost = this.opOf(sibling);
      const kept = record.siblings.some((other) => this.opOf(other) === lost);
      if (kept || past.has(lost) || this.#isReplacedIn(record, lost)) continue;
      this.#report(
        "unseen-replaced",
        `op ${op.id} of ${key.name} replaced op ${lost}, which its client had not seen`,
      );
    }
  }

  /** True if a hint at the node shows the sibling as replaced. A coordinator reads its hints as well as its row. */
  #isSideRowReplaced(node: number, key: KeyState, { dot }: Sibling): boolean {
    return this.#hintsAt(node, key).some(
      ({ context, siblings }) =>
        covers(context, dot) && !siblings.some((one) => equalDots(one.dot, dot)),
    );
  }

  #hintsAt(node: number, key: KeyState): CausalRecord[] {
    return this.sideRowsOf(node)
      .filter((row) => isHintSideTable(row.sideTable) && this.keyOf(row) === key)
      .map((row) => decodeRecord(row.head, row.body));
  }

  /** True if another sibling of the record replaced the write, so that the merge dropped it. */
  #isReplacedIn(record: CausalRecord, id: number): boolean {
    return record.siblings.some((other) => this.ops[this.opOf(other)]?.past?.has(id) === true);
  }

  #pastOf(
    key: KeyState,
    op: Op,
    mint: Mint,
    record: CausalRecord,
    before: CausalRecord | null,
  ): ReadonlySet<number> {
    if (op.seen !== null) return op.seen;
    if (op.condition !== "none" || before === null) return this.#coveredBy(key, mint, record);
    const past = readsFirst(op) ? this.#coveredBy(key, mint, record) : new Set<number>();
    // An owner may still have hints from before it became one. A blind write replaces all that its node holds.
    const hinted = this.#hintsAt(mint.node, key).flatMap(({ siblings }) => siblings);
    for (const sibling of [...before.siblings, ...hinted]) {
      // A retry whose first attempt was replaced has seen nothing, and becomes a sibling of what it finds.
      if (op.repeats > 0 && holds(record, sibling)) continue;
      const earlier = key.dots.of(writtenDotOf(sibling));
      for (const id of earlier === undefined ? [] : [earlier.op, ...earlier.past]) past.add(id);
    }
    return past;
  }

  /**
   * The past of a write whose coordinator read on the client's behalf, or had a cached copy of a corrupt row: all that
   * its context covers, except its siblings.
   */
  #coveredBy(key: KeyState, mint: Mint, record: CausalRecord): Set<number> {
    const past = new Set<number>();
    for (const covered of key.dots.covered(record.context)) {
      for (const id of [covered.op, ...covered.past]) past.add(id);
    }
    // The tombstone of a freed value stays beside a write that has seen only the value.
    for (const sibling of record.siblings) if (!isFreed(sibling)) past.delete(this.opOf(sibling));
    past.delete(mint.op);
    return past;
  }

  #durable(node: number, pending: Pending | undefined): void {
    if (pending === undefined) return;
    for (const judge of pending.kindRows) judge();
    for (const { key, mint } of pending.mints) {
      key.dots.committed(mint);
      if (this.op(mint.op).status !== "fail") continue;
      this.#report(
        "honest-responses",
        `op ${mint.op} of ${key.name} was stored after it was refused`,
      );
    }
    for (const { key, context, sideTable, note, generations } of pending.contexts) {
      key.dots.show(context);
      for (const tell of this.onCommitted) tell(node, key, context, sideTable, note, generations);
    }
  }

  #syncingOf(node: number): (Pending | undefined)[] {
    const syncing = this.#syncing.get(node) ?? [];
    this.#syncing.set(node, syncing);
    return syncing;
  }

  #pendingOf(node: number): Pending {
    let pending = this.#pending.get(node);
    if (pending === undefined) {
      pending = { mints: [], contexts: [], kindRows: [], healed: [] };
      this.#pending.set(node, pending);
    }
    return pending;
  }
}

/** The writes that any of these dots replaces. Null if there is no dot. */
function pastOfAll(mints: readonly Mint[]): ReadonlySet<number> | null {
  return mints.length === 0 ? null : new Set(mints.flatMap((mint) => [...mint.past]));
}
