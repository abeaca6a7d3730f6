/**
 * The history of client operations. A timeout or a 503 is `info`: the operation may have taken effect, or may do so
 * later. Only a definite refusal is `fail`.
 */

import { LARGE_VALUE_BYTES } from "../../src/core/base/limits.ts";

export type OpKind = "put" | "delete" | "get" | "list";
export type OpStatus = "pending" | "ok" | "fail" | "info";

export type Condition = "none" | "match" | "create";

/** One write or read of one key. A batch has one per item. The id of a write also identifies its value. */
export interface Op {
  readonly id: number;
  readonly kind: OpKind;
  readonly key: string;
  readonly node: number;
  readonly startMs: number;
  /** The query of the request, such as `consistency=all`. */
  readonly terms: string;
  /** The ids of the writes that the client's context covers. Null for a blind write. */
  readonly seen: ReadonlySet<number> | null;
  /** `If-Match` or `If-None-Match: *` without a context: the coordinator's own read decides what it replaces. */
  readonly condition: Condition;
  /** The writes that its If-Match tag refers to. */
  matched: readonly number[];
  /** The TTL of its value, or 0 for none. */
  ttlMs: number;
  /** How many replicas must respond, or 0 if unknown. */
  readonly needed: number;
  /** Only owners count, not fallbacks. */
  readonly strict: boolean;
  /** How many strongly acknowledged writes of the key there were when a read began. */
  readonly mark: number;
  endMs: number;
  status: OpStatus;
  httpStatus: number;
  /** The ids of all writes that any of its dots replaces. Null until a dot is minted. */
  past: ReadonlySet<number> | null;
  /** Owner replicas, and fallbacks, that had made it durable before it was acknowledged. */
  acks: number;
  fallbacks: number;
  /** Retries under its Idempotency-Key. A coordinator that has not seen the write executes it again. */
  repeats: number;
}

/** A delete without a context reads the owners first, unless its client has chosen not to wait for a quorum. */
export function readsFirst({ kind, seen, terms }: Op): boolean {
  const isBelowQuorum = /(^|&)(consistency=(one|local-quorum)|w=1)(&|$)/.test(terms);
  return kind === "delete" && seen === null && !isBelowQuorum;
}

/**
 * A value contains the id of its write, so that checkers can identify it: `v<id>:` and padding. A large value repeats
 * `v<id>/<bytes>:`, which exposes a missing or misplaced piece.
 */
export function valueText(id: number, bytes: number): string {
  if (bytes <= LARGE_VALUE_BYTES) return `v${id}:`.padEnd(bytes, "x");
  const part = `v${id}/${bytes}:`;
  return part.repeat(Math.ceil(bytes / part.length)).slice(0, bytes);
}

/** The id of the write behind a value, or -1 if no write can have stored it. */
export function idOfValue(text: string): number {
  const [, id, bytes = text.length] = /^v(\d+)(?:\/(\d+))?:/.exec(text) ?? [];
  return id !== undefined && text === valueText(Number(id), Number(bytes)) ? Number(id) : -1;
}

export function idempotencyKeyOf(id: number): string {
  return `op-${id}`;
}
