/**
 * The receipts of an atomic key, which make a repeated write take effect once (docs/decisions/0061-receipts.md). The
 * ledger is agreed on together with the value, so whichever node writes next knows what was done.
 */
import { utf8Length } from "../base/bytes.ts";
import {
  ISSUED_AHEAD_MAX_MS,
  RECEIPT_LIFE_MS,
  RECEIPTS_MAX,
  TAKEN_BYTES_MAX,
} from "../base/limits.ts";
import { LENT_DIGEST } from "./lanes.ts";
import {
  DIGEST_BYTES,
  decodeLedger,
  type Effect,
  emptyPools,
  encodeLedger,
  LANE_BYTES,
  lastWrittenMs,
  POOL_NAMES,
  type Pool,
  type Pools,
  type Receipt,
} from "./ledger-codec.ts";
import type { RetryId } from "./operations.ts";

/** The write was not applied now, and left no receipt. */
export type LedgerRefusal =
  | { readonly status: "sequence-outdated" | "idempotency-mismatch" | "too-many-lanes" }
  | { readonly status: "receipt-dropped"; readonly horizonMs: number };

export interface ReceiptLimits {
  readonly lifeMs: number;
  /** For each pool. */
  readonly max: number;
}

export const RECEIPT_LIMITS: ReceiptLimits = { lifeMs: RECEIPT_LIFE_MS, max: RECEIPTS_MAX };

/** A working copy, for one batch at one time. */
export class Ledger {
  readonly #pools: Pools;
  readonly #nowMs: number;
  readonly #limits: ReceiptLimits;
  #isChanged = false;

  /** Leaves out what has expired. @throws FormatError */
  constructor(bytes: Uint8Array | null, nowMs: number, limits = RECEIPT_LIMITS) {
    this.#limits = limits;
    this.#pools = bytes === null ? emptyPools() : decodeLedger(bytes);
    this.#nowMs = nowMs;
    for (const name of POOL_NAMES) dropUntil(this.#pools[name], nowMs - this.#limits.lifeMs);
  }

  /** True once a receipt was added. */
  get isChanged(): boolean {
    return this.#isChanged;
  }

  get size(): number {
    return POOL_NAMES.reduce((sum, name) => sum + this.#pools[name].receipts.size, 0);
  }

  get hasTakenValue(): boolean {
    for (const name of POOL_NAMES) {
      for (const { effect } of this.#pools[name].receipts.values()) {
        if (effect.status === "taken") return true;
      }
    }
    return false;
  }

  /** Calls `apply` and keeps its effect, unless the write has a receipt already or cannot get one. */
  once(retry: RetryId, apply: () => Effect): Effect | LedgerRefusal {
    const { lent, dated, pinned } = this.#pools;
    const isLent = retry.digest === LENT_DIGEST;
    const lane = fitted(retry.lane, LANE_BYTES);
    const digest = isLent ? "" : fitted(retry.digest, DIGEST_BYTES);
    const clients = pinned.receipts.has(lane) ? pinned : dated;
    const home = isLent ? lent : clients;
    const last = home.receipts.get(lane);
    if (last !== undefined && last.sequence >= retry.sequence) {
      if (last.sequence > retry.sequence) return { status: "sequence-outdated" };
      return last.digest === digest ? last.effect : { status: "idempotency-mismatch" };
    }
    const pool = isLent ? this.#poolForNode(retry) : this.#poolForClient(retry, home);
    if ("status" in pool) return pool;
    const effect = apply();
    // Eviction must shut out the lane's earlier writes too, even if the client's clock went back.
    const issuedMs = pool === pinned ? 0 : Math.max(retry.issuedMs ?? 0, last?.issuedMs ?? 0);
    home.receipts.delete(lane);
    if (pool.receipts.size >= this.#limits.max) this.#evictOldest(pool);
    const { sequence } = retry;
    pool.receipts.set(lane, { sequence, digest, atMs: this.#nowMs, issuedMs, effect });
    if (effect.status === "taken") this.#boundTakenValues(effect);
    this.#isChanged = true;
    return effect;
  }

  /** An issue time of 1 ms more is accepted and evicted last, whichever node writes next and whatever its clock. */
  get newestIssuedMs(): number {
    const { receipts, horizonMs } = this.#pools.dated;
    let newestMs = Math.max(horizonMs, lastWrittenMs(this.#pools));
    for (const { issuedMs } of receipts.values()) if (issuedMs > newestMs) newestMs = issuedMs;
    return newestMs;
  }

  /** The bytes, and when their last receipt expires. */
  encode(): { readonly bytes: Uint8Array; readonly expiresAtMs: number } {
    const expiresAtMs = lastWrittenMs(this.#pools) + this.#limits.lifeMs;
    return { bytes: encodeLedger(this.#pools), expiresAtMs };
  }

  #poolForNode({ issuedMs }: RetryId): Pool | LedgerRefusal {
    const { lent } = this.#pools;
    return isBehindHorizon(lent, issuedMs ?? 0) ? { status: "too-many-lanes" } : lent;
  }

  #poolForClient({ issuedMs }: RetryId, home: Pool): Pool | LedgerRefusal {
    const { dated, pinned } = this.#pools;
    if (issuedMs !== null && isBehindHorizon(dated, issuedMs)) return this.#dropped();
    // A pinned lane stays pinned: no horizon could shut out its earlier writes.
    if (home === pinned) return pinned;
    if (issuedMs === null) {
      return pinned.receipts.size < this.#limits.max ? pinned : { status: "too-many-lanes" };
    }
    const isFarAhead =
      issuedMs > this.#nowMs + ISSUED_AHEAD_MAX_MS && issuedMs > this.newestIssuedMs + 1;
    if (!isFarAhead) return dated;
    // Evicting this receipt would move the horizon past every correct clock.
    return pinned.receipts.size < this.#limits.max / 2 ? pinned : this.#dropped();
  }

  /** Names more than the horizon, which on a busy key has moved on by the time that the client sends again. */
  #dropped(): LedgerRefusal {
    return { status: "receipt-dropped", horizonMs: this.newestIssuedMs };
  }

  #evictOldest(pool: Pool): void {
    let oldestLane = "";
    let oldestMs = Number.POSITIVE_INFINITY;
    pool.receipts.forEach(({ issuedMs }, lane) => {
      if (issuedMs >= oldestMs) return;
      oldestLane = lane;
      oldestMs = issuedMs;
    });
    pool.receipts.delete(oldestLane);
    pool.horizonMs = Math.max(pool.horizonMs, oldestMs);
    pool.evictedAtMs = Math.max(pool.evictedAtMs, this.#nowMs, 1);
  }

  /** Keeps the values of the newest takes. The others keep their receipts, so they are not applied again. */
  #boundTakenValues(newest: Effect): void {
    const takes: { pool: Pool; lane: string; receipt: Receipt; revision: number }[] = [];
    for (const name of POOL_NAMES) {
      const pool = this.#pools[name];
      pool.receipts.forEach((receipt, lane) => {
        const { effect } = receipt;
        if (effect.status !== "taken" || effect === newest) return;
        takes.push({ pool, lane, receipt, revision: effect.revision });
      });
    }
    let bytes = takenBytes(newest);
    for (const { pool, lane, receipt } of takes.sort((a, b) => b.revision - a.revision)) {
      bytes += takenBytes(receipt.effect);
      if (bytes <= TAKEN_BYTES_MAX) continue;
      pool.receipts.set(lane, { ...receipt, effect: { status: "taken-and-dropped" } });
    }
  }
}

function dropUntil(pool: Pool, untilMs: number): void {
  pool.receipts.forEach(({ atMs }, lane) => {
    if (atMs <= untilMs) pool.receipts.delete(lane);
  });
  // By now every evicted receipt would have expired.
  if (pool.evictedAtMs > untilMs) return;
  pool.horizonMs = 0;
  pool.evictedAtMs = 0;
}

function isBehindHorizon(pool: Pool, issuedMs: number): boolean {
  return pool.evictedAtMs !== 0 && issuedMs <= pool.horizonMs;
}

function takenBytes(effect: Effect): number {
  if (effect.status !== "taken") return 0;
  return effect.value.length + utf8Length(effect.contentType) + utf8Length(effect.metadata);
}

function fitted(digest: string, length: number): string {
  return digest.slice(0, length).padEnd(length, "\0");
}
