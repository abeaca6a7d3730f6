/** The requests for several keys of one atomic namespace, and their outcomes (docs/internals/transactions.md). */

import type { AtomicWrite } from "../../core/atomic/apply.ts";
import type { OperationFailure as ReceiptFailure, RetryId } from "../../core/atomic/operations.ts";
import type { Key } from "../../core/base/key.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import type { Failure, GetFound } from "./requests.ts";

/** One key's part of a transaction. Its conditions and its TTL are those of a single atomic write. */
export interface TransactionOperation
  extends Pick<AtomicWrite, "ifMatch" | "ifNoneMatch" | "seenRevision" | "ttlMs" | "touches"> {
  readonly key: Key;
  readonly change:
    | Extract<AtomicWrite["change"], { readonly op: "put" | "delete" | "add" }>
    | { readonly op: "check" };
}

/** REQUIRES: the namespace has transactions, each key occurs once, one operation is no check, and all limits hold. */
export interface TransactRequest {
  readonly namespace: NamespaceEntry;
  readonly operations: readonly TransactionOperation[];
  /** Covers the whole request. Without it, the node lends a lane. */
  readonly retry?: RetryId;
  /** See PutRequest. */
  readonly isLookup?: boolean;
  /** The request locks and commits nothing. Unless it has a receipt, it gets one with this failure. */
  readonly rejection?: { readonly index: number; readonly failure: ReceiptFailure };
  /** Time left for the whole request, in ms. */
  readonly timeoutMs: number;
}

export interface Committed {
  readonly status: "committed";
  /** Of every written key. */
  readonly revision: number;
  readonly etag: string;
  /** Of the commit. */
  readonly acks: AckCounts;
}

/** Why a single write would have been refused. */
export type OperationFailure = Extract<
  Failure,
  { readonly status: "precondition-failed" | "out-of-range" | "not-a-number" }
>;

/** Nothing was stored. It comes from the receipt, so a retry gets the same. */
export interface OperationRefused {
  readonly status: "refused";
  /** Of one operation that failed, in `operations`. */
  readonly index: number;
  readonly failure: OperationFailure;
}

/** A missed quorum also stands for a deadline that passed while other transactions held the keys. */
export type TransactOutcome = Committed | OperationRefused | Failure;

/** REQUIRES: each key occurs once. */
export interface GetTogetherRequest {
  readonly namespace: NamespaceEntry;
  readonly keys: readonly Key[];
  /** Only the values are of one instant, and not their expiries and revisions. Only from cluster version 9 on. */
  readonly ignoresTouches?: true | undefined;
  readonly timeoutMs: number;
}

/** `found` is in the order of the keys, and shows them at one instant. */
export type GetTogetherOutcome =
  { readonly status: "ok"; readonly found: readonly GetFound[] } | Failure;
