/** Errors as Cloudflare's clients expect them: a status, a numeric code and an envelope. */
import { hideTokens } from "../../core/access/access-token.ts";
import type { Refusal } from "../../service/refusal.ts";
import { auditRefusal, type HttpRequest, plainHeaders, respond } from "../message/http-request.ts";
import { HttpProblem, type ProblemCode } from "../message/problem.ts";

const CODES = {
  rateLimited: 971,
  noRoute: 7003,
  authentication: 10000,
  service: 10001,
  keyNotFound: 10009,
  namespaceId: 10011,
  body: 10012,
  namespaceNotFound: 10013,
  titleTaken: 10014,
  titleRequired: 10019,
  validation: 10021,
  noKeys: 10029,
  expirationTtl: 10034,
  method: 10405,
} as const;

const CODE_OF_PROBLEM: Partial<Record<ProblemCode, number>> = {
  route_not_found: CODES.noRoute,
  unauthorized: CODES.authentication,
  forbidden: CODES.authentication,
  not_found: CODES.keyNotFound,
  namespace_not_found: CODES.namespaceNotFound,
  method_not_allowed: CODES.method,
  rate_limited: CODES.rateLimited,
};

/** These keep their 409, and a header tells the SDK not to retry. */
const FINAL_CONFLICTS: readonly ProblemCode[] = ["namespace_protected", "quota_exceeded"];

/** A 400 for which Cloudflare has a code of its own. */
export class CodedProblem extends HttpProblem {
  readonly number: number;

  constructor(name: keyof typeof CODES, detail: string) {
    super("bad_request", detail);
    this.number = CODES[name];
  }
}

export function badBody(detail: string): HttpProblem {
  return new CodedProblem("body", detail);
}

/** @throws the outcome if it is a refusal. */
export function accepted<T extends { readonly kind: string }>(outcome: T | Refusal): T {
  if (outcome.kind === "refused") throw outcome;
  return outcome as T;
}

/** `result` says what was done in spite of the error. */
export function errorResponse(
  req: HttpRequest,
  problem: HttpProblem,
  status = statusOf(problem),
  result: object | null = null,
): Response {
  auditRefusal(req, problem);
  const error = {
    code: codeOf(problem),
    message: messageOf(problem),
    gyre: { code: problem.code, ...problem.extra },
  };
  const headers = { ...plainHeaders(req, "application/json"), ...problem.headers };
  if (status === 409) headers["x-should-retry"] = "false";
  const body = JSON.stringify({ success: false, errors: [error], messages: [], result });
  return respond(req, status, headers, body);
}

/** The service advises a retry with an idempotency key, which these protocols do not have. */
export function messageOf({ message }: HttpProblem): string {
  return hideTokens(message).replace(" with the same idempotency key", "");
}

/** Cloudflare has neither 409 nor 422, and its SDK would retry a 409. */
export function statusOf({ status, code }: HttpProblem): number {
  if (FINAL_CONFLICTS.includes(code)) return status;
  return status === 409 || status === 422 ? 400 : status;
}

function codeOf(problem: HttpProblem): number {
  if (problem instanceof CodedProblem) return problem.number;
  const general = problem.status >= 500 ? CODES.service : CODES.validation;
  return CODE_OF_PROBLEM[problem.code] ?? general;
}
