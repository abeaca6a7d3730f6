/**
 * Finds the copies of atomic writes that may take effect again: no issue time protects the write, and its receipt may
 * have expired when a node takes the copy.
 */
import { ISSUED_AHEAD_MAX_MS, ISSUED_FAR_AHEAD_MS } from "../../../src/core/base/limits.ts";
import { LEDGER_COLUMN, siblingIn } from "../../../src/core/records/atomic-columns.ts";
import { decodeRecord } from "../../../src/core/records/record-codec.ts";
import type { KeyState } from "../key-state.ts";
import type { AtomicOp } from "../kinds/kind-history.ts";
import type { World } from "../world.ts";

/** A copy of a write with an idempotency key. */
export interface Copy {
  readonly key: KeyState;
  readonly op: AtomicOp;
  readonly lane: string;
  readonly issuedMs: number | null;
}

interface Lane {
  /** The highest issue time of its writes. */
  issuedMs: number;
  /** Until then the ledger may hold a receipt of it without an issue time, which its next write inherits. */
  undatedUntilMs: number;
}

export class LateCopies {
  readonly #world: World;
  readonly #lanes = new Map<KeyState, Map<string, Lane>>();
  readonly #firstTakenMs = new Map<AtomicOp, number>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Call when a node takes the copy. */
  taken(copy: Copy): void {
    const { kinds, options } = this.#world;
    const { op, key } = copy;
    const lifeMs = options.kinds?.receipts.lifeMs ?? 0;
    if (!this.#isDated(copy, lifeMs)) op.isDated = false;
    const firstMs = this.#firstTakenMs.get(op) ?? kinds.wallMs;
    this.#firstTakenMs.set(op, firstMs);
    if (kinds.wallMs - firstMs <= lifeMs - this.#marginMs) return;
    this.#world.count(`atomic copy after its receipt's life, ${op.isDated ? "dated" : "undated"}`);
    this.#countState(key);
    if (!op.isDated) op.lateCopiesMs.push(kinds.wallMs);
  }

  /** A copy is applied some time after it was taken, and by another clock. It may be passed on twice meanwhile. */
  get #marginMs(): number {
    const { requestTimeoutMs, skewMs, reaping } = this.#world.options;
    return requestTimeoutMs + 2 * skewMs + 2 * (reaping?.messageLifeMs ?? 0);
  }

  #isDated({ key, lane: name, issuedMs }: Copy, lifeMs: number): boolean {
    const { kinds, clocks, options } = this.#world;
    const { wallMs } = kinds;
    const errors = clocks.errors("atomic", new Set())(wallMs - lifeMs, wallMs);
    const lanes = this.#lanes.get(key) ?? new Map<string, Lane>();
    const lane = lanes.get(name) ?? { issuedMs: 0, undatedUntilMs: 0 };
    this.#lanes.set(key, lanes.set(name, lane));
    const slowestMs = wallMs - errors.startBehindMs;
    const ahead = [...lanes.values()].filter((one) => one !== lane && one.issuedMs > slowestMs);
    const hasSpace = ahead.length < (options.kinds?.receipts.max ?? 0) / 2;
    const isDated =
      issuedMs !== null &&
      wallMs > lane.undatedUntilMs &&
      issuedMs <= slowestMs + (hasSpace ? ISSUED_FAR_AHEAD_MS : ISSUED_AHEAD_MAX_MS);
    lane.issuedMs = Math.max(lane.issuedMs, issuedMs ?? 0);
    if (isDated) return true;
    const longerMs = this.#marginMs + errors.startAheadMs + errors.endBehindMs;
    lane.undatedUntilMs = Math.max(lane.undatedUntilMs, wallMs + lifeMs + longerMs);
    return false;
  }

  #countState(key: KeyState): void {
    const world = this.#world;
    const owner = key.owners[0] ?? 0;
    if (world.ledger.rotten.has(`${owner}/${key.name}`)) return;
    const row = world.node(owner).rowOf(key);
    if (row === undefined) world.count("atomic late copy finds no row");
    else if (siblingIn(decodeRecord(row.head, row.body), LEDGER_COLUMN) === undefined) {
      world.count("atomic late copy finds no ledger");
    }
  }
}
