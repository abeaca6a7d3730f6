/** A write of an atomic key, as the node that applies it gets it. */
import type { Change, RetryId } from "./operations.ts";

export type Tags = { readonly any: true } | { readonly tags: readonly string[] };

export interface AtomicPut {
  readonly op: "put";
  /** REQUIRES: at most ATOMIC_VALUE_BYTES_MAX. */
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly metadata: string;
  readonly expiresAtMs: number;
}

/** A put from a backup. The key ends with at least this revision, and keeps a value that already has one. */
export interface AtomicRestore extends Omit<AtomicPut, "op"> {
  readonly op: "restore";
  readonly revision: number;
}

/** How a write treats the touches since its client's read. */
export interface TouchTerms {
  /** `ifMatch` and `seenRevision` also hold if the key has only been touched since. */
  readonly areIgnored: boolean;
  /** A put keeps the expiry of the value that it replaces. Its own applies only if it creates the key. */
  readonly keepsTtl: boolean;
}

export interface AtomicWrite {
  readonly change: AtomicPut | AtomicRestore | { readonly op: "delete" } | Change;
  readonly ifMatch: Tags | null;
  readonly ifNoneMatch: Tags | null;
  /** The revision in the client's context, or 0 if it saw no value. Null without a context. */
  readonly seenRevision: number | null;
  /** The client's, or one from `LaneLender`. */
  readonly retry: RetryId;
  /**
   * Unless 0, the value expires this long after the write is applied, however long it has waited. The change's
   * `expiresAtMs`, which counts from its arrival, is then replaced.
   */
  readonly ttlMs: number;
  /** Only from cluster version 9 on. */
  readonly touches?: TouchTerms | undefined;
}
