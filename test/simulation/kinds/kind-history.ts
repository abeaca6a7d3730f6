/** What the clients of atomic keys and counters asked and were told. Times are true wall times, in ms since 1970. */
import type { KeyRequest, KeyResult } from "../../support/linearizability.ts";

/** `fail`: certainly without effect. `info`: it may have taken effect, or may do so later. */
type Status = "pending" | "ok" | "fail" | "info";

export interface AtomicOp {
  readonly id: number;
  /** Without its lifetime, which depends on how wrong the clocks turn out to be. */
  readonly request: KeyRequest;
  readonly ttlMs: number;
  readonly began: number;
  ended: number;
  status: Status;
  result: KeyResult | null;
  /** Its idempotency key, and its sequence or 0. */
  retry?: { readonly key: string; readonly sequence: number };
  /** It was sent with an issue time. */
  hasIssueTime?: boolean;
  /** Every copy of the write that a node has taken had an issue time that counts (late/late-copies.ts). */
  isDated: boolean;
  /**
   * When a node took a copy of the write too late for its receipt, if no issue time protects it. Each such copy may take
   * effect once more.
   */
  readonly lateCopiesMs: number[];
}

export function pendingOp(id: number, request: KeyRequest, ttlMs: number, began: number): AtomicOp {
  return {
    id,
    request,
    ttlMs,
    began,
    ended: 0,
    status: "pending",
    result: null,
    isDated: false,
    lateCopiesMs: [],
  };
}

export interface CounterOp {
  readonly id: number;
  readonly kind: "add" | "delete" | "get";
  /** 0 unless it is an add. */
  readonly by: number;
  /** It asked for a majority of the owners, without fallbacks. */
  readonly isStrict: boolean;
  /** A get after the owners have converged. */
  readonly isFinal: boolean;
  readonly began: number;
  ended: number;
  status: Status;
  /** The total in the response of an add or get. */
  total: number | null;
  /** For an add: the end of its window, once a disk has committed it. */
  expiresAtMs: number | null;
  /** For an add: when a disk first committed a delete that had seen it. */
  deletedMs: number;
}

/** The sum of this many amounts is a safe integer. */
export const ADDS_MAX = 32;

/** Amounts are powers of 3 with a fixed sign, so a total tells which adds it holds, and whether one counts twice. */
export function amountOf(index: number): number {
  return Number(3n ** BigInt(index)) * (index % 4 === 3 ? -1 : 1);
}

/** The adds that sum to the total, each once. Null if there are none. REQUIRES: `adds` are in the order of their amounts. */
export function addsIn(total: number, adds: readonly CounterOp[]): CounterOp[] | null {
  if (!Number.isSafeInteger(total)) return null;
  const held: CounterOp[] = [];
  let rest = total;
  for (const add of adds) {
    if (rest % 3 !== 0) {
      held.push(add);
      rest -= Math.sign(add.by);
    }
    if (rest % 3 !== 0) return null;
    rest /= 3;
  }
  return rest === 0 ? held : null;
}

export function addsOf(ops: readonly CounterOp[]): CounterOp[] {
  return ops.filter(({ by }) => by !== 0);
}
