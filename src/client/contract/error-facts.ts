/** The types by which a GyreError narrows. */

/** Why a condition failed. Reading the key and trying again helps only for `changed`. */
export type PreconditionReason =
  "changed" | "absent" | "exists" | "several_values" | "altered_etag" | "out_of_range";

/** What any error may have. */
export interface ErrorFacts {
  readonly code: ErrorCode;
  readonly reason: PreconditionReason | undefined;
  readonly value: number | undefined;
  readonly expiresAtMs: number | undefined;
  readonly horizonMs: number | undefined;
  readonly siblings: number | undefined;
  readonly bytesMax: number | undefined;
}

/** `http_502` and its like come from a proxy. To compare a code that is not listed, use `String(error.code)`. */
export type ErrorCode =
  | CodeWithoutFacts
  | "payload_too_large"
  | "precondition_failed"
  | "receipt_dropped"
  | "too_many_siblings"
  | `http_${number}`;

type Only<Facts> = {
  readonly [Name in keyof ErrorFacts]: Name extends keyof Facts ? Facts[Name] : undefined;
};

type CodeWithoutFacts =
  | "bad_request"
  | "disk_full"
  | "expectation_failed"
  | "forbidden"
  | "headers_too_large"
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
  | "node_closed"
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
  | "unsupported_transfer_encoding"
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

/** The error of a proxy. Its facts are `never`, so a comparison of `reason` rules it out. */
export type OtherFacts = {
  readonly [Name in keyof ErrorFacts]: Name extends "code" ? `http_${number}` : never;
};
