/** The ground truth that the checkers of watch need beyond the ledger. Create it before the first write. */
import { valueSiblingOf } from "../../../src/core/atomic/columns.ts";
import { equalDots } from "../../../src/core/records/context.ts";
import type { Sibling } from "../../../src/core/records/version.ts";
import type { KeyState } from "../key-state.ts";
import type { Minted } from "../ledger.ts";
import type { World } from "../world.ts";

/** One execution of a write of a plain key. */
export interface Version extends Minted {
  readonly sibling: Sibling;
}

/** A value of an atomic key that some disk has committed. It may have lost its round. */
export interface Revision {
  readonly value: Sibling;
  readonly committedMs: number;
}

export class WatchBook {
  readonly world: World;
  /** States of atomic keys that are already in their histories. */
  readonly linearized = new Set<string>();
  readonly #versions = new Map<KeyState, Version[]>();
  readonly #revisions = new Map<KeyState, Revision[]>();

  constructor(world: World) {
    this.world = world;
    const { ledger } = world;
    const { onMinted, onKindCommitted } = ledger;
    ledger.onMinted = (op, key, minted) => {
      onMinted(op, key, minted);
      const sibling = minted.record.siblings.find(({ dot }) => equalDots(dot, minted.mint.dot));
      if (sibling !== undefined) listIn(this.#versions, key).push({ ...minted, sibling });
    };
    ledger.onKindCommitted = (node, key, record, minted) => {
      onKindCommitted(node, key, record, minted);
      const value = key.kind === "atomic" ? valueSiblingOf(record) : undefined;
      if (value !== undefined)
        listIn(this.#revisions, key).push({ value, committedMs: world.nowMs });
    };
  }

  /** Those that some disk has committed so far. */
  versionsOf(key: KeyState): Version[] {
    return listIn(this.#versions, key).filter(({ mint }) => mint.durable);
  }

  /** One for each commit, oldest first. */
  revisionsOf(key: KeyState): readonly Revision[] {
    return listIn(this.#revisions, key);
  }

  /** The namespace shows the newest live sibling. In the others a newer tombstone hides it. */
  showsSiblings(key: KeyState): boolean {
    const { namespace } = this.world.options;
    return namespace?.name === key.space && namespace.conflict === "siblings";
  }

  /** True if the version is no tombstone, and had expired at no node by the true wall time `atMs`. */
  isSurelyLive({ sibling, mint }: Version, atMs: number): boolean {
    if (sibling.deleted || sibling.expiresAtMs === 0) return !sibling.deleted;
    const { clocks, ledger } = this.world;
    const sentMs = this.wallAt(ledger.op(mint.op).startMs);
    return clocks.isAhead(mint.op, sibling.expiresAtMs, sentMs, atMs);
  }

  /** The true wall time of a virtual time. */
  wallAt(atMs: number): number {
    return this.world.clocks.wallAt(atMs);
  }
}

function listIn<T>(lists: Map<KeyState, T[]>, key: KeyState): T[] {
  const list = lists.get(key) ?? [];
  lists.set(key, list);
  return list;
}
