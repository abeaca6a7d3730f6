/** What the failure of an attempt says about its server, and about whether the request was executed. */

import { isObject } from "../contract/checks.ts";
import {
  type ClientError,
  GyreConnectionError,
  GyreError,
  isFromGyre,
  isTimeout,
} from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { CONTENT_TYPE, fromUtf8 } from "../contract/wire.ts";

/** The server is healthy, but the request may succeed on another one, or later. */
const TRANSIENT_STATUSES = [408, 429, 507];

/** Other requests should avoid the server too, even if these come from a node. Its 500 concerns only one request. */
const UNHEALTHY_STATUSES = [502, 503, 504];

/** With a timeout, these are the signs of too much load. Another server may have as much. */
const LOAD_STATUSES = [429, 503, 504, 524];

/**
 * Cloudflare had no connection to send the request on: it was refused (521), had no route (523), failed its TLS
 * handshake (525, 526), or had no address or tunnel (530). In contrast, 520, 522 and 524 can follow a request that
 * has arrived.
 */
const NOT_FORWARDED_STATUSES = [521, 523, 525, 526, 530];

/** How much of a foreign response is searched for text, and how much of that an error quotes. */
const PAGE_BYTES_MAX = 4_096;
const EXCERPT_CHARACTERS_MAX = 200;

/** No node responded: the connection failed, or the 5xx is that of a proxy. */
export function isDown(error: ClientError): boolean {
  return (
    error instanceof GyreConnectionError || (error.status >= 500 && !isFromGyre(error.problem))
  );
}

export function isUnhealthy(error: ClientError): boolean {
  return isDown(error) || UNHEALTHY_STATUSES.includes((error as GyreError).status);
}

export function isRetryable(error: ClientError): boolean {
  return isUnhealthy(error) || TRANSIENT_STATUSES.includes((error as GyreError).status);
}

/**
 * Whether the failure may come from too much load. A node that is starting, stopping or in another cluster is as good
 * as down.
 */
export function isLoad(error: ClientError): boolean {
  if (error instanceof GyreConnectionError) return isTimeout(error.cause);
  return (
    LOAD_STATUSES.includes(error.status) && !["not_ready", "other_cluster"].includes(error.code)
  );
}

export function mayBeExecuted(error: ClientError): boolean {
  if (error instanceof GyreConnectionError) return error.maybeSent;
  // Gyre's problem document says whether the write went through. A proxy's error rarely does.
  return (
    error.indeterminate ||
    (isRetryable(error) &&
      !isFromGyre(error.problem) &&
      !NOT_FORWARDED_STATUSES.includes(error.status))
  );
}

/** Empty unless the body is a JSON object. */
export function jsonOf({ body }: HttpResponse): Readonly<Record<string, unknown>> {
  try {
    const parsed: unknown = JSON.parse(fromUtf8(body));
    if (isObject(parsed)) return parsed as Record<string, unknown>;
  } catch {
    // Probably the page of a proxy.
  }
  return {};
}

export function errorOf(response: HttpResponse): GyreError {
  const problem = jsonOf(response);
  return new GyreError(response, problem, isFromGyre(problem) ? undefined : excerptOf(response));
}

/** Undefined unless the status is a 5xx. */
export function serverErrorOf(response: HttpResponse): GyreError | undefined {
  return response.status < 500 ? undefined : errorOf(response);
}

/** The beginning of a foreign response's text, as one line without markup. */
function excerptOf({ status, headers, body }: HttpResponse): string {
  // An unexpected success may hold a stored value, which does not belong in a log.
  if (status < 300 && !headers.get(CONTENT_TYPE)?.includes("html")) return "";
  return (
    new TextDecoder()
      .decode(body.subarray(0, PAGE_BYTES_MAX))
      .replace(/<(script|style).*?(<\/\1>|$)|<[!/a-z][^>]*>?/gis, " ")
      .replace(/[\s\p{C}]+/gu, " ")
      // Some pages repeat the request's headers, and with them the access token.
      .replace(/(gyre_\w+?_)\w+/g, "$1...")
      .trim()
      .slice(0, EXCERPT_CHARACTERS_MAX)
  );
}
