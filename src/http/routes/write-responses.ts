/** Renders the outcomes of put, delete, add, touch and take. */
import { encodeMetadata } from "../../core/base/key-rules.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import type { Changed, WriteOutcome, Written } from "../../service/outcomes.ts";
import type { KeyDeps } from "../message/deps.ts";
import {
  emptyResponse,
  type HeaderRecord,
  type HttpRequest,
  problemResponse,
  respond,
  serverTiming,
  VARY,
} from "../message/http-request.ts";
import { HttpProblem } from "../message/problem.ts";
import { conditionProblem } from "../request/conditions.ts";
import { withSession } from "../request/session.ts";
import { acksText, servedContentType, VALUE_CSP } from "../response/representation.ts";

export function writeResponse(
  deps: KeyDeps,
  given: HttpRequest,
  outcome: WriteOutcome | Changed,
): Response {
  if (outcome.kind === "refused") return problemResponse(given, outcome);
  if (outcome.kind === "condition-failed") return problemResponse(given, conditionProblem(outcome));
  const req = withSession(given, deps.service, outcome.session);
  if (outcome.kind === "changed") return changeResponse(deps, req, outcome);
  const { target, done } = outcome;
  const headers = writeHeaders(deps, req, outcome, done.liveSiblings, done.acks);
  // A tombstone has no representation for a tag to name.
  if (!outcome.deleted) headers["etag"] = done.etag;
  if (target.entry.kind === "atomic") headers["gyre-revision"] = String(done.stamp);
  return emptyResponse(req, 204, headers);
}

function changeResponse(deps: KeyDeps, req: HttpRequest, outcome: Changed): Response {
  const { target, done } = outcome;
  const hasValue = done.status === "added" || done.status === "touched";
  const headers = writeHeaders(deps, req, outcome, hasValue ? 1 : 0, done.acks);
  if (done.status === "absent") {
    const extra = { siblings: 0 };
    const problem = new HttpProblem("not_found", "There is no value under this key", { extra });
    return problemResponse(req, problem, headers);
  }
  if (target.entry.kind === "atomic") headers["gyre-revision"] = String(done.revision);
  if (hasValue && done.etag !== null) headers["etag"] = done.etag;
  if (hasValue && done.expiresAtMs !== 0) headers["gyre-expires"] = String(done.expiresAtMs / 1000);
  if (done.status === "touched") return emptyResponse(req, 204, headers);
  headers["x-content-type-options"] = "nosniff";
  if (done.status === "added") {
    headers["content-type"] = "text/plain";
    const sum = String(done.value);
    headers["gyre-size"] = String(sum.length);
    return respond(req, 200, headers, sum);
  }
  headers["content-type"] = servedContentType(done.contentType);
  headers["gyre-size"] = String(done.value.length);
  headers["content-security-policy"] = VALUE_CSP;
  if (done.metadata !== "") headers["gyre-metadata"] = encodeMetadata(done.metadata);
  return respond(req, 200, headers, done.value);
}

function writeHeaders(
  deps: KeyDeps,
  req: HttpRequest,
  outcome: Written | Changed,
  liveSiblings: number,
  acks: AckCounts,
): HeaderRecord {
  const headers: HeaderRecord = {
    "gyre-siblings": String(liveSiblings),
    "gyre-acks": acksText(acks),
    "cache-control": "no-store",
    vary: VARY,
    "server-timing": serverTiming(req),
    "x-request-id": req.requestId,
  };
  const context = deps.service.contextAfter(outcome);
  if (context !== null) headers["gyre-context"] = context;
  if (deps.config.durability === "process") headers["gyre-durability"] = "process";
  if (req.responseHeaders !== null) Object.assign(headers, req.responseHeaders);
  return headers;
}
