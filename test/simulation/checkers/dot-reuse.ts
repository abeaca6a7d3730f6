/**
 * Checks, for every row that any node writes, that one dot has one value. This finds a bug thousands of steps before a
 * client could see the loss. A dot whose commit failed may be minted again only if no other node ever sees it. A put
 * may have sent it before the commit.
 */
import { covers } from "../../../src/core/records/context.ts";
import { freedDot } from "../../../src/core/records/freed.ts";
import type { Context, Dot, Sibling } from "../../../src/core/records/version.ts";
import type { DiskRow } from "../../../src/env/disk.ts";
import type { Report } from "./report.ts";

export interface Mint {
  readonly dot: Dot;
  readonly dotText: string;
  /** The write that minted it, as an index into the history. */
  readonly op: number;
  readonly node: number;
  /** The node's start count at that time. */
  readonly start: number;
  /** The context of the record in which it was minted. */
  readonly context: Context;
  /** All fields of the sibling but its dot and its value's bytes. */
  readonly identity: string;
  readonly sibling: Sibling;
  /** Some node has replaced its expired value with a tombstone. */
  isFreed: boolean;
  /** Committed at some node. */
  durable: boolean;
  /** Nodes that have written it and not committed it yet. */
  readonly writtenAt: Set<number>;
  /** The ids of the writes that this dot replaces. A retry at another node may replace different ones. */
  past: ReadonlySet<number>;
}

/** True for the tombstone of a freed value. */
export function isFreed({ deleted, expiresAtMs }: Sibling): boolean {
  return deleted && expiresAtMs !== 0;
}

/** The dot of the client's write behind a sibling. */
export function writtenDotOf(sibling: Sibling): Dot {
  return isFreed(sibling) ? freedDot(sibling.dot) : sibling.dot;
}

function dotTextOf(dot: Dot): string {
  return `${dot.actor}/${dot.epoch}/${dot.counter}`;
}

function columnOf(dot: Dot): string {
  return `${dot.actor}/${dot.epoch}`;
}

function identityOf(sibling: Sibling): string {
  const { stamp, deleted, valueHash, contentType, metadata, expiresAtMs } = sibling;
  return `${stamp} ${deleted} ${valueHash.hi}.${valueHash.lo} ${contentType} ${metadata} ${expiresAtMs} ${sibling.writeQuorum} ${sibling.sloppy}`;
}

function isMintedIn({ minted }: DiskRow, dot: Dot): boolean {
  return (
    minted?.actor === dot.actor && minted.epoch === dot.epoch && minted.counter === dot.counter
  );
}

/** A node, and how often it has started. */
interface Minter {
  readonly node: number;
  readonly start: number;
}

/** The dots of one key. */
export class DotBook {
  readonly #key: string;
  readonly #report: Report;
  readonly #mints = new Map<string, Mint>();
  /** Dots that were rolled back on every disk. A message in flight may still carry them. */
  readonly #takenBack = new Map<string, Mint>();
  /** The highest counter that a committed context shows, by actor and epoch. */
  readonly #shown = new Map<string, number>();
  /** By actor and epoch: the node start that first committed one of its dots. */
  readonly #startOf = new Map<string, number>();
  /** By actor and epoch: the highest counter of a committed dot. */
  readonly #minted = new Map<string, number>();

  constructor(key: string, report: Report) {
    this.#key = key;
    this.#report = report;
  }

  /** In the order of minting. */
  get mints(): IterableIterator<Mint> {
    return this.#mints.values();
  }

  of(dot: Dot): Mint | undefined {
    return this.#mints.get(dotTextOf(dot));
  }

  /** Records that a node wrote this sibling under this context. Returns the mint if the dot is new. */
  wrote(at: Minter, row: DiskRow, sibling: Sibling, op: number, context: Context): Mint | null {
    const { node } = at;
    const known = this.of(sibling.dot) ?? this.#broughtBack(node, row, sibling);
    if (known === undefined) return this.#mint(at, row, sibling, op, context);
    if (known.identity !== identityOf(sibling)) {
      this.#report(
        "dot-reuse",
        `one dot, two values: ${this.#key} ${known.dotText} is of op ${known.op} and of op ${op}, written at node ${node}`,
      );
    }
    if (!known.durable && known.node !== node && sibling.deleted) this.#left(known, node);
    return null;
  }

  committed(mint: Mint): void {
    mint.durable = true;
    const column = columnOf(mint.dot);
    this.#judgeStart(mint, column);
    this.#minted.set(column, Math.max(this.#minted.get(column) ?? 0, mint.dot.counter));
  }

  takeBack(mint: Mint): void {
    this.#mints.delete(mint.dotText);
    this.#takenBack.set(mint.dotText, mint);
  }

  /** A rolled-back dot returns in a message sent before the commit, or when its put retries under a newer layout. */
  #broughtBack(node: number, row: DiskRow, sibling: Sibling): Mint | undefined {
    const mint = this.#takenBack.get(dotTextOf(sibling.dot));
    if (mint === undefined) return undefined;
    if (mint.node === node && (sibling.deleted || isMintedIn(row, sibling.dot))) return undefined;
    this.#takenBack.delete(mint.dotText);
    this.#mints.set(mint.dotText, mint);
    return mint;
  }

  /** Records the context of a committed row. */
  show(context: Context): void {
    for (const entry of context) {
      const column = columnOf(entry);
      if ((this.#shown.get(column) ?? 0) < entry.counter) this.#shown.set(column, entry.counter);
    }
  }

  /** A context that reaches a client must cover committed dots only. */
  checkDurable(context: Context, who: string): void {
    for (const entry of context) {
      if ((this.#minted.get(columnOf(entry)) ?? 0) >= entry.counter) continue;
      // Every node makes the same tombstone for a freed value, so its dot cannot be reused.
      if (this.of(freedDot(entry))?.isFreed === true) continue;
      this.#report(
        "durable-before-seen",
        `${who} shows ${this.#key} ${dotTextOf(entry)}, which is not committed`,
      );
    }
  }

  covered(context: Context): Mint[] {
    return [...this.#mints.values()].filter((mint) => covers(context, mint.dot));
  }

  #mint(at: Minter, row: DiskRow, sibling: Sibling, op: number, context: Context): Mint {
    const { node, start } = at;
    const { dot } = sibling;
    const mint: Mint = {
      dot,
      dotText: dotTextOf(dot),
      op,
      node,
      start,
      context,
      identity: identityOf(sibling),
      sibling,
      isFreed: false,
      durable: false,
      writtenAt: new Set(),
      past: new Set(),
    };
    this.#mints.set(mint.dotText, mint);
    if (!isMintedIn(row, dot)) this.#left(mint, node);
    if ((this.#shown.get(columnOf(dot)) ?? 0) >= dot.counter) {
      this.#report(
        "dot-reuse",
        `${this.#key} ${mint.dotText} of op ${op} was minted at node ${node} after a context had covered it`,
      );
    }
    return mint;
  }

  /**
   * No start may reuse the epoch of another start. A restart may be the only sign that a machine was rolled back
   * (docs/internals/data-model.md#copies-and-rollbacks).
   */
  #judgeStart({ start, node, dotText, op }: Mint, column: string): void {
    const first = this.#startOf.get(column) ?? start;
    this.#startOf.set(column, first);
    if (first === start) return;
    this.#report(
      "dot-reuse",
      `start ${start} of node ${node} minted ${this.#key} ${dotText} for op ${op}, in an epoch of its start ${first}`,
    );
  }

  #left(mint: Mint, at: number): void {
    this.#report(
      "durable-before-seen",
      `${this.#key} ${mint.dotText} of op ${mint.op} reached node ${at} without having been committed where it was minted`,
    );
  }
}
