/**
 * The types of Gyre's vector clocks, which are dotted version vectors (Preguica et al., "Dotted Version Vectors", 2010;
 * Almeida et al., "Scalable and Accurate Causality Tracking for Eventually Consistent Stores", 2014). The operations
 * are in context.ts and record.ts.
 */
import type { ActorId, NodeId } from "../base/ids.ts";

/** One write event. (actor, epoch) is the column of the vector, counter its position, 1 and up. */
export interface Dot {
  readonly actor: ActorId;
  readonly epoch: number;
  readonly counter: number;
}

/**
 * A causal context: a version vector. Entry (a, e, n) says that all dots (a, e, 1..n) have been seen. Sorted by
 * (actor, epoch), each column at most once, counters of 1 and up: equal contexts are equal arrays.
 */
export type Context = readonly Dot[];

/** Hybrid logical time in microseconds since 1970, an integer below 2^53 (Kulkarni et al. 2014, one number here). */
export type Stamp = number;

/**
 * A reference to a value above LARGE_VALUE_BYTES, which is stored in its own file on one node and streamed in pieces.
 * The bytes are fetched only on demand, so the record is as small as one without values.
 */
export interface LargeValue {
  /** The file's name on that node: 24 random hex digits, never reused. */
  readonly name: string;
  /** The node that has the file; null for this node. */
  readonly node: NodeId | null;
}

/** The result of one put or delete. Immutable: a dot always names the same value. */
export interface Sibling {
  readonly dot: Dot;
  readonly stamp: Stamp;
  /** A tombstone has an empty value, no content type and no metadata. */
  readonly deleted: boolean;
  /** Null when only the head was fetched (a digest read). Never null in a stored or replicated record. */
  readonly value: Uint8Array | LargeValue | null;
  readonly valueBytes: number;
  /** Lets a value be verified separately from the head, and two records be compared without their values. */
  readonly valueHash: { readonly hi: number; readonly lo: number };
  readonly contentType: string;
  /** JSON text as given by the client, or "" for none. */
  readonly metadata: string;
  /** Ms since 1970; 0 for never. Fixed at write time. Hashes never depend on whether it has passed. */
  readonly expiresAtMs: number;
  /** The put's write quorum and whether it was a sloppy quorum. The `majority` policy needs both to outvote it. */
  readonly writeQuorum: number;
  readonly sloppy: boolean;
  /** 128-bit digests (as 16-character byte strings) of the Idempotency-Key and of the body; "" for none. */
  readonly idempotencyKey: string;
  readonly bodyDigest: string;
}

/** A node's state for one key. Siblings are sorted by dot and each is covered by the context. */
export interface CausalRecord {
  readonly context: Context;
  readonly siblings: readonly Sibling[];
}
