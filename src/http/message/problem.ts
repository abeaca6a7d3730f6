/**
 * Errors of the client API as RFC 9457 problem details. Clients branch on the codes, so a code may be added but never
 * renamed (api.md, "Errors").
 */
import type { Refusal } from "../../service/refusal.ts";

/** The source of status and title for responses, /docs and /openapi.json. */
export const PROBLEM_CODES = {
  bad_request: { status: 400, title: "The request is malformed" },
  invalid_session: { status: 400, title: "The session was not issued by this cluster" },
  transactions_disabled: { status: 400, title: "Only an atomic namespace has transactions" },
  unauthorized: { status: 401, title: "The request needs a valid access token" },
  forbidden: { status: 403, title: "The request's origin or access token does not allow it" },
  not_found: { status: 404, title: "There is nothing here" },
  route_not_found: { status: 404, title: "There is no such route" },
  namespace_not_found: { status: 404, title: "There is no such namespace" },
  method_not_allowed: { status: 405, title: "The method does not apply here" },
  request_timeout: { status: 408, title: "The body did not arrive in time" },
  too_many_siblings: { status: 409, title: "The key has too many siblings" },
  too_many_tokens: { status: 409, title: "The cluster has reached its limit of tokens" },
  kind_fixed: { status: 409, title: "The kind of a namespace cannot change" },
  partition_key_fixed: { status: 409, title: "The partition key of a namespace cannot change" },
  transactions_fixed: { status: 409, title: "Transactions cannot be switched off" },
  members_too_old: { status: 409, title: "A member's version does not support this" },
  policy_fixed: { status: 409, title: "The placement policy of a namespace cannot change" },
  namespace_fixed: { status: 409, title: "The namespace `default` cannot be deleted" },
  namespace_protected: { status: 409, title: "The namespace is protected from deletion" },
  quota_exceeded: { status: 409, title: "The namespace is above its quota" },
  ring_unchanged: { status: 409, title: "The ring already matches the request" },
  ring_refused: { status: 409, title: "The requested rebalance is not allowed" },
  plan_outdated: { status: 409, title: "The cluster has changed since the plan was made" },
  precondition_failed: { status: 412, title: "The precondition does not hold" },
  payload_too_large: { status: 413, title: "The request or the response is too large" },
  uri_too_long: { status: 414, title: "The request target is too long" },
  unsupported_media_type: { status: 415, title: "The body's encoding or type is not supported" },
  range_not_satisfiable: { status: 416, title: "The value ends before the range begins" },
  invalid_context: { status: 422, title: "The causal context was not issued for this key" },
  invalid_cursor: { status: 422, title: "The cursor was not issued for this list" },
  not_a_number: { status: 409, title: "The value is not a number" },
  receipt_dropped: { status: 409, title: "The outcome of an earlier attempt is unknown" },
  idempotency_mismatch: { status: 422, title: "The Idempotency-Key was used with another body" },
  namespace_restoring: { status: 423, title: "The namespace is closed while it is being restored" },
  rate_limited: { status: 429, title: "The namespace is above its rate limit" },
  internal: { status: 500, title: "The node hit a bug" },
  quorum_not_reached: { status: 503, title: "Too few replicas answered" },
  session_not_reached: {
    status: 503,
    title: "No replica that answered has all that the session has seen",
  },
  not_formed: { status: 503, title: "The cluster does not take data yet" },
  not_ready: { status: 503, title: "The node is not ready" },
  other_cluster: { status: 503, title: "The node belongs to another cluster" },
  unavailable: { status: 503, title: "The cluster could not decide this in time" },
  overloaded: { status: 503, title: "The node has more work than it can finish" },
  disk_full: { status: 507, title: "The disk is full and nothing was stored" },
};

export type ProblemCode = keyof typeof PROBLEM_CODES;

export interface ProblemOptions {
  /** Members in addition to the standard ones, such as `acks`. */
  readonly extra?: Readonly<Record<string, unknown>>;
  readonly headers?: Readonly<Record<string, string>>;
}

/**
 * An error that only HTTP has, or a refusal translated for HTTP. Thrown by parsers, caught where the response is built.
 */
export class HttpProblem extends Error {
  override readonly name = "HttpProblem";
  readonly code: ProblemCode;
  readonly extra: Readonly<Record<string, unknown>>;
  readonly headers: Readonly<Record<string, string>>;

  constructor(code: ProblemCode, detail: string, options: ProblemOptions = {}) {
    super(detail);
    this.code = code;
    this.extra = options.extra ?? {};
    this.headers = options.headers ?? {};
  }

  get status(): number {
    return PROBLEM_CODES[this.code].status;
  }
}

/** The methods of a key in a plain namespace. */
export const PLAIN_KEY_METHODS = "GET, HEAD, PUT, DELETE";

/** About two rounds of gossip. */
const RETRY_AFTER = { "retry-after": "1" } as const;

/** The `WWW-Authenticate` header of RFC 6750, section 3. A request without a bearer token gets no `error`. */
export function challenge(error?: "invalid_token" | "insufficient_scope"): Record<string, string> {
  const parameter = error === undefined ? "" : `, error="${error}"`;
  return { "www-authenticate": `Bearer realm="gyre"${parameter}` };
}

export function badRequest(detail: string): HttpProblem {
  return new HttpProblem("bad_request", detail);
}

/** A 503 that is worth a retry. */
export function unavailable(detail: string, extra: HttpProblem["extra"] = {}): HttpProblem {
  return new HttpProblem("unavailable", detail, { extra, headers: RETRY_AFTER });
}

function creationAdvice(namespace: string, neededFor: Refusal["neededFor"]): string {
  const command = `gyre namespace create ${namespace}`;
  const request = `PUT /v1/namespaces/${namespace}`;
  if (neededFor === null || neededFor === "batch") {
    // A get or a put suits several kinds, and a batch is refused before its operations are read.
    const note =
      neededFor === null
        ? "Its kind cannot change later, and locks and transactions need `--kind atomic`"
        : "Add, touch and take need `--kind atomic`";
    return `: create it with \`${command}\` or ${request}. ${note}`;
  }
  if (neededFor === "transaction") {
    return `: create it with \`${command} --kind atomic\` or ${request} {"kind":"atomic"}`;
  }
  const note =
    neededFor === "add"
      ? ". Counters with a window need `--kind counters --window-seconds 60` instead"
      : "";
  return `: create it with \`${command} --kind atomic\` or ${request} {"kind":"atomic"}${note}`;
}

const SHARED_PROBLEMS = new WeakMap<Refusal, HttpProblem>();

/** Translates a refusal of the service. */
export function problemOf(cause: HttpProblem | Refusal): HttpProblem {
  if (cause instanceof HttpProblem) return cause;
  if (!cause.isShared) return translate(cause);
  const problem = SHARED_PROBLEMS.get(cause) ?? translate(cause);
  SHARED_PROBLEMS.set(cause, problem);
  return problem;
}

function translate(cause: Refusal): HttpProblem {
  const { code, message, extra, isTransient, namespace, retryAfterSeconds } = cause;
  // The service forbids only what a token does not allow.
  if (code === "forbidden")
    return new HttpProblem(code, message, { extra, headers: challenge("insufficient_scope") });
  if (code === "plain_namespace") {
    return new HttpProblem("method_not_allowed", message, {
      headers: { allow: PLAIN_KEY_METHODS },
    });
  }
  if (code === "rate_limited") {
    return new HttpProblem(code, message, {
      extra,
      headers: { "retry-after": `${retryAfterSeconds}` },
    });
  }
  const advice = namespace === null ? "" : creationAdvice(namespace, cause.neededFor);
  return new HttpProblem(code === "key_too_long" ? "uri_too_long" : code, message + advice, {
    extra,
    headers: isTransient ? RETRY_AFTER : {},
  });
}
