/** The ground truth about atomic keys and counters: their histories, and what the disks have committed. */
import type { CausalRecord, Sibling } from "../../../src/core/records/version.ts";
import type { Clock } from "../../../src/env/clock.ts";
import { judgeShares } from "../checkers/counter-shares.ts";
import type { ClockBook } from "../clocks/clock-book.ts";
import type { KeyState } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import type { SimOptions } from "../options.ts";
import { TransactionBook } from "../transactions/transaction-book.ts";
import type { WeakOwners } from "../weak-owners.ts";
import type { AtomicOp, CounterOp } from "./kind-history.ts";
import { Recoveries } from "./recoveries.ts";

/** The part of the world that this module needs. */
interface World {
  readonly options: SimOptions;
  readonly clock: Clock;
  readonly clocks: ClockBook;
  readonly ledger: Ledger;
  readonly weakOwners: WeakOwners;
  violate(checker: string, text: string): void;
}

export class KindBook {
  readonly atomic = new Map<KeyState, AtomicOp[]>();
  readonly counters = new Map<KeyState, CounterOp[]>();
  /** When an owner first counted in quorums after a loss that no node can detect (weak-owners.ts). */
  readonly weakSince = new Map<KeyState, number>();
  readonly transactions = new TransactionBook();
  readonly recoveries = new Recoveries();
  /** Writes that got two different results. */
  readonly contradictions: { key: KeyState; op: number; atMs: number; text: string }[] = [];
  readonly #world: World;
  /** By key and dot: the first sibling that was committed under it. */
  readonly #identities = new Map<string, string>();

  constructor(world: World) {
    this.#world = world;
    world.ledger.onKindCommitted = (node, key, record, minted) => {
      this.#judgeDots(node, key, record);
      if (key.kind === "atomic") this.recoveries.committed(node, key, record, this.wallMs);
      if (world.options.kinds?.transactions)
        this.transactions.committed(node, key, record, this.wallMs);
      const ops = this.counters.get(key);
      if (ops === undefined) return;
      world.clocks.stamped(record);
      judgeShares((checker, text) => world.violate(checker, text), ops, {
        where: `${key.name} at node ${node}`,
        record,
        minted,
        wallMs: this.wallMs,
        clocks: world.clocks,
        windowMs: 1_000 * (world.options.kinds?.windowSeconds ?? 0),
      });
    };
    world.weakOwners.onKindWeakened = (key) => {
      if (!this.weakSince.has(key)) this.weakSince.set(key, this.wallMs);
      this.recoveries.lost(key);
    };
  }

  /** The true time. */
  get wallMs(): number {
    return this.#world.clock.wallMs();
  }

  get totals(): { readonly operations: number; readonly acknowledged: number } {
    const [atomic, counters] = [
      [...this.atomic.values(), this.transactions.ops].flat(),
      [...this.counters.values()].flat(),
    ];
    const acknowledged =
      atomic.filter(({ request, result }) => request.op !== "get" && result?.status === "ok")
        .length + counters.filter(({ kind, status }) => kind !== "get" && status === "ok").length;
    return { operations: atomic.length + counters.length, acknowledged };
  }

  /** One ballot has one value and one ledger, and one dot of a counter has one total. */
  #judgeDots(node: number, key: KeyState, record: CausalRecord): void {
    for (const sibling of record.siblings) {
      const { actor, epoch, counter } = sibling.dot;
      const name = `${key.name} ${actor}/${epoch}/${counter}`;
      const identity = identityOf(sibling);
      const first = this.#identities.get(name) ?? identity;
      this.#identities.set(name, first);
      if (first === identity) continue;
      if (key.kind === "atomic" && this.weakSince.has(key)) {
        this.#world.ledger.excused.add("undetectable loss, atomic key or counter", name);
        continue;
      }
      this.#world.violate("dot-reuse", `one dot, two values: ${name}, committed at node ${node}`);
    }
  }
}

function identityOf({ stamp, deleted, valueHash, metadata, expiresAtMs }: Sibling): string {
  return `${stamp} ${deleted} ${valueHash.hi}.${valueHash.lo} ${metadata} ${expiresAtMs}`;
}
