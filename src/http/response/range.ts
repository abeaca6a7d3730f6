/** Single byte ranges (RFC 9110, section 14). A request for several gets the whole value, as the RFC allows. */

import { counted } from "../../core/base/counted.ts";
import type { HttpRequest } from "../message/http-request.ts";
import { HttpProblem } from "../message/problem.ts";

export interface ByteRange {
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
}

/** `bytes=0-99`, `bytes=100-`, `bytes=-100`. */
const ONE_RANGE = /^bytes=[\t ]*(\d*)-(\d*)[\t ]*$/i;

/**
 * The requested part of a value; null for all of it. An invalid Range is ignored, like an unknown unit in RFC 9110: the
 * 200 shows the client that it got everything. REQUIRES: the request's conditions hold.
 * @throws HttpProblem 416 when the value ends before the range begins.
 */
export function rangeOf(req: HttpRequest, etag: string, valueBytes: number): ByteRange | null {
  const { headers } = req;
  const asked = headers.get("range");
  if (asked === null || req.method !== "GET" || valueBytes === 0) return null;
  // Only an ETag counts, not a date: a key can have two values within one second.
  const unchanged = headers.get("if-range");
  if (unchanged !== null && unchanged.trim() !== etag) return null;
  const [, first = "", last = ""] = ONE_RANGE.exec(asked.trim()) ?? [];
  if (first === "" && last === "") return null;
  if (first === "") {
    const bytes = Number(last);
    if (bytes === 0) throw notSatisfiable(valueBytes);
    return { start: Math.max(0, valueBytes - bytes), end: valueBytes };
  }
  const start = Number(first);
  const end = last === "" ? valueBytes : Math.min(valueBytes, Number(last) + 1);
  if (last !== "" && Number(last) < start) return null;
  if (start >= valueBytes) throw notSatisfiable(valueBytes);
  return { start, end };
}

function notSatisfiable(valueBytes: number): HttpProblem {
  return new HttpProblem(
    "range_not_satisfiable",
    `The value has ${counted(valueBytes, "byte")}, and the requested Range includes none of them`,
    { headers: { "content-range": `bytes */${valueBytes}` }, extra: { valueBytes } },
  );
}

export function contentRange({ start, end }: ByteRange, valueBytes: number): string {
  return `bytes ${start}-${end - 1}/${valueBytes}`;
}
