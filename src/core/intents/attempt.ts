/** What a transaction leaves in the ledgers of its keys (docs/internals/atomic-format.md). */

/** An attempt's id is a byte string of this many random bytes. */
export const ATTEMPT_ID_BYTES = 12;

/** One try of a transaction. All numbers are safe integers, and none is negative. */
export interface Attempt {
  readonly id: string;
  /** The time in ms, or more: it must be above the primary's fence. */
  readonly stamp: number;
  /** When the request arrived, and a random number that breaks ties. All attempts of a request have the same. */
  readonly arrivedMs: number;
  readonly rank: number;
  /** The key whose write decides the attempt. It is in the same namespace. */
  readonly primary: string;
}

/** The attempt that has an intent on a key. */
export interface Holder extends Attempt {
  /** The highest `progress` of its locks of this key. While it rises, the coordinator is alive. */
  readonly progress: number;
}

/** What the other keys need to know of a commit. */
export interface Verdict {
  /** Of every key that the transaction writes. */
  readonly revision: number;
  /** When its TTLs start. */
  readonly startMs: number;
}

/** The proof that an attempt has committed. Its primary keeps it until all other keys are finished. */
export interface Decision extends Verdict {
  /** The id of the attempt. */
  readonly id: string;
  /** The keys that it has locked. */
  readonly keys: readonly string[];
}

/** What a key will hold if the attempt commits. */
export type Staged =
  | { readonly op: "check" }
  | { readonly op: "delete" }
  | {
      readonly op: "put";
      readonly value: Uint8Array;
      readonly contentType: string;
      readonly metadata: string;
      readonly expiresAtMs: number;
      /** Unless 0, it replaces `expiresAtMs`, and counts from the decision. */
      readonly ttlMs: number;
    };

/** A lock on a key. It stops all other changes of the value, including expiry. */
export interface Intent {
  readonly holder: Holder;
  readonly staged: Staged;
}

/** What transactions have yet to clean up at a key. It reveals no uncommitted value. */
export interface Pending {
  readonly holder: Holder | null;
  /** Of transactions whose primary this key is. */
  readonly decisions: readonly Decision[];
}
