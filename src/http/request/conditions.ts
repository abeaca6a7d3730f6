/**
 * Conditional requests (RFC 9110, section 13): evaluates the conditions of reads, and explains those that writes
 * failed.
 */

import { CLOCK_AHEAD_MAX_MS } from "../../core/base/limits.ts";
import { jsonTagOf } from "../../core/records/etag.ts";
import { isStillMissing } from "../../core/records/still-missing.ts";
import type { EntityTags } from "../../replication/replica/requests.ts";
import type { ConditionFailed } from "../../service/outcomes.ts";
import { parseHttpDate } from "../message/http-date.ts";
import type { HttpRequest } from "../message/http-request.ts";
import { HttpProblem } from "../message/problem.ts";
import { matchesWeakly, parseIfMatch } from "./entity-tags.ts";

/**
 * True when the response is 304. Evaluates in the order of section 13.2.2, and ignores invalid dates. `lastModified` is
 * null for several values.
 * @throws HttpProblem 412; Refusal 400 for a malformed list of tags.
 */
export function isNotModified(
  req: HttpRequest,
  etag: string,
  lastModified: string | null,
): boolean {
  const { headers } = req;
  const wanted = headers.get("if-match");
  if (wanted !== null) {
    const ifMatch = parseIfMatch("If-Match", wanted);
    if (!matches(ifMatch, etag)) throw conditionProblem({ etag, ifMatch, ifNoneMatch: null });
  } else {
    const since = headers.get("if-unmodified-since");
    if (since !== null && isModified(req, lastModified, since) === true) throw changed(etag);
  }
  const known = headers.get("if-none-match");
  if (known !== null) return matchesWeakly(known, etag);
  const since = headers.get("if-modified-since");
  return since !== null && isModified(req, lastModified, since) === false;
}

/** Null when either date is invalid, or the first is in the future. */
function isModified(req: HttpRequest, lastModified: string | null, since: string): boolean | null {
  if (lastModified === null) return null;
  const nowSeconds = Math.floor(req.env.clock.wallMs() / 1000);
  const written = parseHttpDate(lastModified, nowSeconds);
  // Every write to a key with a stamp from the future gets the same date, until that time has come.
  if (written !== null && written > nowSeconds + CLOCK_AHEAD_MAX_MS / 1000) return null;
  const asked = parseHttpDate(since, nowSeconds);
  return written === null || asked === null ? null : written > asked;
}

function matches(wanted: EntityTags | null, etag: string): boolean {
  if (wanted === null) return false;
  return "any" in wanted || wanted.tags.includes(etag) || wanted.tags.includes(jsonTagOf(etag));
}

/** Names the exact cause, so that a client is not advised to get the key and retry where that can never succeed. */
export function conditionProblem(state: Omit<ConditionFailed, "kind">): HttpProblem {
  const { etag, ifMatch, ifNoneMatch } = state;
  if (isStillMissing(ifMatch)) {
    const detail =
      "The key has been written or deleted since its Gyre-Context was issued: get it again";
    return failed("changed", detail, etag);
  }
  if (state.isContextOutdated === true) {
    const detail =
      "The key has changed since its Gyre-Context was issued, and in an atomic namespace the context is a condition: get the key again, and decide again";
    return failed("changed", detail, etag);
  }
  if (etag === null) {
    const detail =
      "There is no value under this key, but If-Match requires one: to create it, send If-None-Match: * instead";
    return failed("absent", detail, null);
  }
  if (ifMatch === null || (matches(ifMatch, etag) && ifNoneMatch !== null)) {
    return failed("exists", "The key has a value that If-None-Match rules out", etag);
  }
  if (matches(ifMatch, etag)) {
    const detail =
      "The key has several concurrent values, and one ETag cannot show which of them you have seen: getting it again does not help. Also send the Gyre-Context of your get, which replaces all of them. To lose none, get them with conflict=siblings and put the merged value with that context";
    return failed("several_values", detail, etag);
  }
  if (isAltered(ifMatch, etag)) {
    const detail =
      "If-Match names the current value, but the ETag was altered on its way to you, probably by a compressing proxy (a W/ prefix, or a suffix such as -gzip): getting it again does not help. Send the etag field of this response, write with the Gyre-Context of your get instead, or stop the proxy from altering responses";
    return failed("altered_etag", detail, etag, { etag });
  }
  return changed(etag);
}

function changed(etag: string): HttpProblem {
  const detail =
    "The key has been written since: get it again, with the same conflict= as the write, and decide again";
  return failed("changed", detail, etag);
}

/** True if a proxy has weakened the tag or added an encoding suffix, as in `"abc-gzip"`. */
function isAltered(wanted: EntityTags, etag: string): boolean {
  if ("any" in wanted) return false;
  const beginning = `${etag.slice(0, -1)}-`;
  const given = [...wanted.tags, ...(wanted.weak ?? [])];
  return given.some((tag) => tag === etag || tag.startsWith(beginning));
}

function failed(
  reason: string,
  detail: string,
  etag: string | null,
  more: Readonly<Record<string, unknown>> = {},
): HttpProblem {
  return new HttpProblem("precondition_failed", detail, {
    extra: { reason, ...more },
    ...(etag === null ? {} : { headers: { etag } }),
  });
}
