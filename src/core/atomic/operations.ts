/** What a client can ask of an atomic key besides get, put and delete, and what it is told. */

/** Identifies a write across its retries, so that it takes effect once. */
export interface RetryId {
  /** A digest of the `Idempotency-Key`. Both digests are byte strings of 16 characters. */
  readonly lane: string;
  /** Rises with each write of the lane. 0 without `Gyre-Sequence`. */
  readonly sequence: number;
  /** A digest of the request as the client sent it: a TTL counts as a duration, so that a retry has the same digest. */
  readonly digest: string;
  /** From `Gyre-Issued`: when the client first sent the write, in ms since 1970. Null without the header. */
  readonly issuedMs: number | null;
}

/** An add whose amount counts for `windowMs`. A negative one takes the newest amounts back, down to 0. */
export interface SlidingAdd {
  readonly op: "slide";
  readonly by: number;
  /** Bounds only a positive amount. */
  readonly max: number | null;
  readonly windowMs: number;
  /** The end of the window, by the client's clock. Null for the writer's time. */
  readonly atMs: number | null;
  /** Of the key, if the add changes it. */
  readonly expiresAtMs: number;
}

/** Times are in ms since 1970, and 0 means never. */
export type Change =
  | SlidingAdd
  | {
      readonly op: "add";
      readonly by: number;
      readonly min: number | null;
      readonly max: number | null;
      /** Applies only if the add creates the key. */
      readonly expiresAtMs: number;
    }
  | {
      readonly op: "touch";
      readonly expiresAtMs: number;
      /** With at least this much lifetime left, the key stays as it is, and the result shows that state. */
      readonly ifTtlBelowMs?: number | undefined;
    }
  | { readonly op: "take" };

/** `revision` and `etag` are those of the key after the change. A counter has revision 0 and no tag. */
export type ChangeResult =
  | {
      readonly status: "added";
      readonly value: number;
      readonly expiresAtMs: number;
      readonly revision: number;
      readonly etag: string | null;
    }
  | {
      readonly status: "touched";
      readonly expiresAtMs: number;
      readonly revision: number;
      readonly etag: string;
    }
  | {
      readonly status: "taken";
      readonly value: Uint8Array;
      readonly contentType: string;
      readonly metadata: string;
      readonly revision: number;
    }
  /** A touch or take found no value, and changed nothing. */
  | { readonly status: "absent" };

/** The key was not changed by this request. */
export type AtomicRefusal =
  /** The sum would pass `min` or `max`. `value` and `expiresAtMs` are the key's present ones. */
  | { readonly status: "out-of-range"; readonly value: number; readonly expiresAtMs: number }
  /** The value is not a whole decimal number, or the sum would not be a safe integer. */
  | { readonly status: "not-a-number" }
  /** The lane has already sent a higher sequence. */
  | { readonly status: "sequence-outdated" }
  /** The key cannot tell what an earlier attempt did. It accepts a write that is issued at `horizonMs` + 1. */
  | { readonly status: "receipt-dropped"; readonly horizonMs: number }
  /** The key holds as many receipts as it can. */
  | { readonly status: "too-many-lanes" };

/** Why one operation of a transaction cannot be applied. */
export type OperationFailure =
  /** `revision` is 0 if the key has no value. */
  | { readonly status: "precondition-failed"; readonly revision: number }
  | Extract<AtomicRefusal, { readonly status: "out-of-range" | "not-a-number" }>;
