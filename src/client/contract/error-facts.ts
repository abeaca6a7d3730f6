/** The types by which a GyreError narrows. */

/** Why a condition failed. Reading the key and trying again helps only for `changed`. */
export type PreconditionReason =
  "changed" | "absent" | "exists" | "several_values" | "altered_etag" | "out_of_range";

/** What any error may have. */
export interface ErrorFacts {
  readonly code: string;
  readonly reason: PreconditionReason | undefined;
  readonly value: number | undefined;
  readonly expiresAtMs: number | undefined;
  readonly horizonMs: number | undefined;
  readonly siblings: number | undefined;
  readonly bytesMax: number | undefined;
}

type Only<Facts> = {
  readonly [Name in keyof ErrorFacts]: Name extends keyof Facts ? Facts[Name] : undefined;
};

type CodeWithoutFacts =
  | "bad_request"
  | "disk_full"
  | "forbidden"
  | "idempotency_mismatch"
  | "internal"
  | "invalid_context"
  | "invalid_cursor"
  | "invalid_session"
  | "kind_fixed"
  | "members_too_old"
  | "method_not_allowed"
  | "namespace_exists"
  | "namespace_fixed"
  | "namespace_not_found"
  | "namespace_protected"
  | "namespace_restoring"
  | "not_a_number"
  | "not_formed"
  | "not_found"
  | "not_ready"
  | "other_cluster"
  | "overloaded"
  | "plan_outdated"
  | "partition_key_fixed"
  | "policy_fixed"
  | "quorum_not_reached"
  | "quota_exceeded"
  | "range_not_satisfiable"
  | "rate_limited"
  | "request_timeout"
  | "ring_refused"
  | "ring_unchanged"
  | "route_not_found"
  | "session_not_reached"
  | "settings_differ"
  | "too_many_tokens"
  | "transactions_disabled"
  | "transactions_fixed"
  | "unauthorized"
  | "unavailable"
  | "unsupported_media_type"
  | "uri_too_long";

export type KnownFacts =
  | Only<{ code: "precondition_failed"; reason: Exclude<PreconditionReason, "out_of_range"> }>
  | Only<{
      code: "precondition_failed";
      reason: "out_of_range";
      value: number;
      expiresAtMs: number | undefined;
    }>
  | Only<{ code: "receipt_dropped"; horizonMs: number }>
  | Only<{ code: "too_many_siblings"; siblings: number }>
  | Only<{ code: "payload_too_large"; bytesMax: number | undefined }>
  | Only<{ code: CodeWithoutFacts }>;

/**
 * The code of a proxy or of a later version, so that `code` can be compared with any string. No comparison rules this
 * case out. Its facts are therefore `never`, which leaves those of a known code as they are.
 */
export type OtherFacts = {
  readonly [Name in keyof ErrorFacts]: Name extends "code" ? string & {} : never;
};
