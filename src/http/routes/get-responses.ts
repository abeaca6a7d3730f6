/** Renders the outcome of a get: one value, a range of it, several siblings, or none. */

import { bytesToHex, utf8Encode } from "../../core/base/bytes.ts";
import type { Sibling } from "../../core/records/version.ts";
import type { Read, ReadOutcome } from "../../service/outcomes.ts";
import type { Service, ValueSource } from "../../service/service.ts";
import type { KeyDeps } from "../message/deps.ts";
import {
  emptyResponse,
  type HeaderRecord,
  type HttpRequest,
  plainHeaders,
  problemResponse,
  respond,
  responseLength,
  segmentsResponse,
  serverTiming,
  VARY,
} from "../message/http-request.ts";
import { HttpProblem } from "../message/problem.ts";
import { quality } from "../request/accept.ts";
import { isNotModified } from "../request/conditions.ts";
import { withSession } from "../request/session.ts";
import { addDefaultConsistency } from "../response/default-consistency.ts";
import { contentRange, rangeOf } from "../response/range.ts";
import {
  acksText,
  cacheControl,
  type Representations,
  siblingJson,
  VALUE_CSP,
} from "../response/representation.ts";
import { addUpdateTerms } from "../response/update-terms.ts";
import { jsonSegments } from "../response/value-source.ts";
import type { KeyParts } from "./route.ts";

/** Tells a client that updates a value whether a write without an expiry would renew it. */
const DEFAULT_TTL_HEADER = "gyre-default-ttl";

export class GetResponses {
  readonly #deps: KeyDeps;
  readonly #service: Service;
  readonly #representations: Representations;

  constructor(parts: KeyParts) {
    this.#deps = parts.deps;
    this.#service = parts.deps.service;
    this.#representations = parts.representations;
  }

  /** REQUIRES: the get returned in this turn of the event loop. @throws HttpProblem, Refusal */
  of(given: HttpRequest, outcome: ReadOutcome): Response | Promise<Response> {
    if (outcome.kind === "refused") return problemResponse(given, outcome);
    const req = withSession(given, this.#service, outcome.session);
    const { chosen } = outcome.found;
    const first = chosen[0];
    if (first === undefined) return this.#absent(req, outcome);
    return chosen.length > 1 ? this.#multiple(req, outcome) : this.#value(req, outcome, first);
  }

  #value(req: HttpRequest, read: Read, sibling: Sibling): Response | Promise<Response> {
    const { target, found } = read;
    const head = this.#representations.headOf(sibling, target.entry.kind);
    const context = this.#service.contextAfter(read);
    const headers: HeaderRecord = {
      "content-type": head.contentType,
      etag: head.etag,
      "gyre-context": context ?? "",
      "gyre-size": head.size,
      "gyre-siblings": String(found.liveSiblings),
      "gyre-acks": acksText(found.acks),
      "last-modified": head.lastModified,
      "cache-control": cacheControl(
        maxAgeSecondsOf(read),
        sibling.expiresAtMs,
        this.#deps.nowForExpiryMs,
      ),
      "accept-ranges": "bytes",
      vary: VARY,
      "x-content-type-options": "nosniff",
      "content-security-policy": VALUE_CSP,
      "server-timing": serverTiming(req),
      "x-request-id": req.requestId,
    };
    if (context === null) delete headers["gyre-context"];
    if (target.entry.kind === "atomic") headers["gyre-revision"] = String(sibling.stamp);
    if (found.deletedSiblings > 0) headers["gyre-deleted-siblings"] = String(found.deletedSiblings);
    addAge(headers, read);
    addDefaultConsistency(headers, target.settings);
    addUpdateTerms(headers, this.#deps, target);
    if (head.metadata !== null) headers["gyre-metadata"] = head.metadata;
    if (head.expires !== null) {
      headers["gyre-expires"] = head.expires;
      headers[DEFAULT_TTL_HEADER] = String(target.settings.defaultTtlSeconds);
    }
    if (req.responseHeaders !== null) Object.assign(headers, req.responseHeaders);
    if (isNotModified(req, head.etag, head.lastModified)) return notModified(req, headers);
    const { valueBytes } = sibling;
    const range = rangeOf(req, head.etag, valueBytes);
    if (range === null && head.body !== null) return respond(req, 200, headers, head.body);
    if (range !== null) headers["content-range"] = contentRange(range, valueBytes);
    if (req.method === "HEAD") return responseLength(req, 200, headers, valueBytes);
    const source = this.#service.openValue(read, sibling);
    const part = range ?? { start: 0, end: valueBytes };
    const segments = [{ source, ...part, isBase64: false }];
    return segmentsResponse(req, range === null ? 200 : 206, headers, segments);
  }

  /** 404, with the context of deleted or expired siblings, so that a write can replace them. */
  #absent(req: HttpRequest, read: Read): Response {
    const problem = new HttpProblem("not_found", "There is no value under this key", {
      extra: { siblings: read.found.liveSiblings },
    });
    return problemResponse(req, problem, this.#recordHeaders(read));
  }

  #multiple(req: HttpRequest, read: Read): Response | Promise<Response> {
    const { found } = read;
    const asJson = prefersJson(req.headers.get("accept"));
    const etag = this.#representations.etagOf(asJson ? "json" : "multipart", found.chosen);
    const headers = plainHeaders(req, null);
    Object.assign(headers, this.#recordHeaders(read));
    headers["etag"] = etag;
    headers[DEFAULT_TTL_HEADER] = String(read.target.settings.defaultTtlSeconds);
    headers["content-security-policy"] = VALUE_CSP;
    if (isNotModified(req, etag, null)) return notModified(req, headers);
    const values = found.chosen.map((sibling) => this.#service.openValue(read, sibling));
    if (asJson) {
      headers["content-type"] = "application/json";
      const context = headers["gyre-context"] ?? null;
      const siblings = found.chosen.map((sibling, i) =>
        siblingJson(sibling, values[i] as ValueSource),
      );
      return segmentsResponse(req, 300, headers, jsonSegments({ context, siblings }));
    }
    const boundary = this.#boundaryOf(etag);
    headers["content-type"] = `multipart/mixed; boundary=${boundary}`;
    const segments = this.#representations.multipart(boundary, found.chosen, values);
    return segmentsResponse(req, 300, headers, segments);
  }

  #recordHeaders(read: Read): HeaderRecord {
    const { found } = read;
    const headers: HeaderRecord = {
      "gyre-siblings": String(found.liveSiblings),
      "gyre-acks": acksText(found.acks),
    };
    if (found.deletedSiblings > 0) headers["gyre-deleted-siblings"] = String(found.deletedSiblings);
    const context = this.#service.contextAfter(read);
    if (context !== null) headers["gyre-context"] = context;
    addAge(headers, read);
    addDefaultConsistency(headers, read.target.settings);
    return headers;
  }

  /**
   * The multipart boundary is a MAC of the ETag. It is the same on every node, as a strong ETag requires. A writer
   * cannot predict it, so it occurs in no value.
   */
  #boundaryOf(etag: string): string {
    const { env, keyring } = this.#deps;
    const mac = env.crypto.hmacSha256(
      keyring.active("context").key,
      utf8Encode(`multipart ${etag}`),
    );
    return `gyre-${bytesToHex(mac.subarray(0, 16))}`;
  }
}

/** HTTP caches count `Age` against `max-age`, so with this cap they do not add to the staleness that was allowed. */
function maxAgeSecondsOf({ target, stale }: Read): number | null {
  const { maxAgeSeconds } = target.settings;
  if (stale === undefined || maxAgeSeconds === null) return maxAgeSeconds;
  return Math.min(maxAgeSeconds, Math.floor(stale.seconds));
}

/** RFC 9111, section 5.1: whole seconds, and only if the replicas were not read for this very request. */
function addAge(headers: HeaderRecord, { stale }: Read): void {
  const ageMs = stale?.ageMs ?? null;
  if (ageMs !== null) headers["age"] = String(Math.floor(ageMs / 1000));
}

/** RFC 9110, section 15.4.5: the headers that a 200 would have, without those that describe a body. */
function notModified(req: HttpRequest, headers: HeaderRecord): Response {
  delete headers["content-type"];
  return emptyResponse(req, 304, headers);
}

/** Multipart is the default: a missing Accept or a wildcard does not select JSON. */
function prefersJson(accept: string | null): boolean {
  if (accept === null) return false;
  const named = (type: string): number => quality(accept, type);
  return named("application/json") > named("multipart/mixed");
}
