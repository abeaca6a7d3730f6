/** What the simulator knows about one key. */
import { utf8Encode } from "../../src/core/base/bytes.ts";
import type { KindName } from "../../src/core/layout/namespace-kind.ts";
import { DotBook, type Mint } from "./checkers/dot-reuse.ts";
import type { Report } from "./checkers/report.ts";
import type { Excused } from "./excuses.ts";
import type { Op } from "./history.ts";
import type { Holding } from "./holdings.ts";
import type { OwnerSets } from "./ring/owner-sets.ts";

/** The number of the namespace `default`. */
const DEFAULT_NAMESPACE = 1;

export interface Space {
  readonly name: string;
  readonly isStrict: boolean;
  /** Plain by default. */
  readonly kind?: KindName;
}

export interface KeyState {
  /** The dots, acks and writes below are tracked only for plain keys. kinds/kind-book.ts tracks the others. */
  readonly kind: KindName;
  /** Unique over all namespaces. */
  readonly name: string;
  readonly bytes: Uint8Array;
  /** The namespace's name and id. The id is known once the namespace exists. */
  readonly space: string;
  namespace: number;
  /** The namespace is strict: only owners count. */
  readonly isStrict: boolean;
  /** Dots that were reaped or compacted away. No context has to cover them any more. */
  readonly forgotten: Set<Mint>;
  /**
   * Owners that count in quorums but lack a write they acknowledged, and when the last one caught up (weak-owners.ts).
   */
  readonly weakOwners: Set<number>;
  weakUntilMs: number;
  /** Node indexes of the owners. While the shard moves, both the current and the next ones. */
  owners: readonly number[];
  /** The owners under each layout, oldest first. Empty in worlds without rebalancing. */
  readonly moves: OwnerSets[];
  readonly dots: DotBook;
  /** Every committed row and hint of it, oldest first. */
  readonly holdings: Holding[];
  /** Acknowledged writes, and those of them that a majority of the owners stored, in response order. */
  readonly acked: Op[];
  readonly strong: Op[];
  /** By write id: its dots. There are several only if the write was executed more than once. */
  readonly mintsOf: Map<number, Mint[]>;
}

export function newKeyState(name: string, space: Space, report: Report): KeyState {
  return {
    kind: space.kind ?? "plain",
    name,
    bytes: utf8Encode(name),
    space: space.name,
    namespace: DEFAULT_NAMESPACE,
    isStrict: space.isStrict,
    weakOwners: new Set(),
    weakUntilMs: Number.NEGATIVE_INFINITY,
    forgotten: new Set(),
    owners: [],
    moves: [],
    dots: new DotBook(name, report),
    holdings: [],
    acked: [],
    strong: [],
    mintsOf: new Map(),
  };
}

/** The write was executed twice. */
export function isDoubled(key: KeyState, op: number): boolean {
  return (key.mintsOf.get(op)?.length ?? 0) > 1;
}

/** True if the key has had a weak owner at any time since the operation began. The operation then counts as excused. */
export function metWeakOwner(
  { excused }: { readonly excused: Excused },
  key: KeyState,
  op: { readonly id: number | string; readonly startMs: number },
): boolean {
  const hasMet = key.weakOwners.size > 0 || key.weakUntilMs >= op.startMs;
  if (hasMet) excused.add("undetectable loss, plain key", op.id);
  return hasMet;
}
