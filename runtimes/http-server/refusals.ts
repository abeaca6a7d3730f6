/** Errors raised before a request reaches the application, in the same format (docs/reference/api.md, "Errors"). */

import { NativeResponse } from "./native-response.ts";

export interface Refusal {
  readonly status: number;
  readonly code: string;
  readonly title: string;
  /** What was found and what was expected, if the title is not enough. */
  readonly detail?: string;
}

export const LATE: Refusal = {
  status: 408,
  code: "request_timeout",
  title: "The request did not arrive in time",
};
/** Sent on an idle connection. Clients and proxies know an unsolicited 408 as the end of one (RFC 9110, 15.5.9). */
export const STOPPING: Refusal = {
  ...LATE,
  detail: "The node is stopping and has closed this connection. Nothing was done; use another node",
};
export const NOT_READY: Refusal = {
  status: 503,
  code: "not_ready",
  title: "The node is not ready",
  detail: "The node is stopping. Nothing was done; use another node",
};
export const MALFORMED: Refusal = {
  status: 400,
  code: "bad_request",
  title: "The request is not valid HTTP",
};
export const REWRITTEN: Refusal = {
  ...MALFORMED,
  title: "The path would be rewritten",
  detail:
    "A path cannot have a backslash or a segment . or .., which URL parsers rewrite: pass such a key in ?key=",
};
export const UNCHECKABLE: Refusal = {
  ...MALFORMED,
  title: "The path may have been rewritten",
  detail:
    "On Bun, a path cannot have U+FFFD, invalid UTF-8, more than one // or very many segments: pass such a key in ?key=",
};
export const NOT_ENCRYPTED: Refusal = {
  ...MALFORMED,
  title: "The request is not encrypted",
  detail:
    "This port serves HTTPS: use an https:// address. Nothing was done. If the request had an access token, others on the network could read it",
};
export const HEADERS_TOO_LARGE: Refusal = {
  status: 431,
  code: "headers_too_large",
  title: "The headers are larger than 16 KiB",
};
export const UNMET: Refusal = {
  status: 417,
  code: "expectation_failed",
  title: "The only supported Expect is 100-continue",
};
export const FAILED: Refusal = {
  status: 500,
  code: "internal",
  title: "The request failed; the log says why",
};

/** Rejects a body that would be stored with its transfer coding still applied (RFC 9112, section 6.1). */
export function codingRefused(detail: string): Refusal {
  const code = "unsupported_transfer_encoding";
  return { status: 501, code, title: "The transfer coding of the body is not supported", detail };
}

export const PROBLEM_HEADERS = {
  "content-type": "application/problem+json",
  "cache-control": "no-store",
} as const;

/** RFC 9457. */
export function problemText({ status, code, title, detail }: Refusal): string {
  return JSON.stringify({ type: `/docs#${code}`, title, status, code, detail });
}

export function problemResponse(refusal: Refusal): Response {
  return new NativeResponse(problemText(refusal), {
    status: refusal.status,
    headers: PROBLEM_HEADERS,
  });
}
