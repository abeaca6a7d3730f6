import { counted } from "../../core/base/counted.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { RequestInfo } from "../message/http-request.ts";
import { badRequest, HttpProblem } from "../message/problem.ts";

/** Fits a fully percent-encoded key of 512 bytes, plus a cursor and two bounds of that length. */
export const TARGET_CHARS_MAX = 8192;

export interface Target {
  readonly path: string;
  readonly query: string;
}

/**
 * Path and query as sent on the wire, or as the URL parser left them where the wire is hidden (Bun). Creates no `URL`
 * object, which costs more than the rest of a get.
 * @throws HttpProblem when the target is too long, or in neither origin form nor absolute form.
 */
export function targetOf(url: string, info: RequestInfo | undefined): Target {
  const wire = info?.rawTarget;
  const text = typeof wire === "string" ? wire : url;
  if (text.length > TARGET_CHARS_MAX) {
    throw new HttpProblem(
      "uri_too_long",
      `Cannot read a request target of ${counted(text.length, "character")}, want at most ${TARGET_CHARS_MAX}`,
    );
  }
  // Clients never send fragments, so a "#" is part of a key. Cutting it off would address another key.
  if (text.includes("#")) {
    throw badRequest('Cannot read a request target with a "#": encode it as %23');
  }
  if (text.charCodeAt(0) === SLASH) return split(text, 0);
  const authority = text.indexOf("://");
  if (authority === -1) throw badRequest("Cannot read the request target: want a leading slash");
  const start = text.indexOf("/", authority + 3);
  return start === -1 ? { path: "/", query: "" } : split(text, start);
}

const SLASH = 0x2f;

function split(text: string, start: number): Target {
  const mark = text.indexOf("?", start);
  if (mark === -1) return { path: start === 0 ? text : text.slice(start), query: "" };
  return { path: text.slice(start, mark), query: text.slice(mark + 1) };
}

/** Query options by name, form-decoded. */
export type Query = ReadonlyMap<string, string>;

const NO_OPTIONS: Query = new Map();

/**
 * Refuses unknown and repeated options: a client whose `w=` or `ttl=` was ignored would still rely on it.
 * @throws HttpProblem 400, naming the option.
 */
export function parseQuery(query: string, known: readonly string[]): Query {
  if (query === "") return NO_OPTIONS;
  const options = new Map<string, string>();
  for (const pair of query.split("&")) {
    if (pair === "") continue;
    const equals = pair.indexOf("=");
    const name = formDecode(equals === -1 ? pair : pair.slice(0, equals));
    if (!known.includes(name)) {
      throw badRequest(
        `Unknown query option "${name}": ${known.length === 0 ? "this route takes none" : `want one of ${known.join(", ")}`}`,
      );
    }
    if (options.has(name)) throw badRequest(`The query option "${name}" is given twice`);
    if (equals === -1) throw badRequest(`The query option "${name}" has no value`);
    options.set(name, formDecode(pair.slice(equals + 1)));
  }
  return options;
}

/** application/x-www-form-urlencoded as URLSearchParams writes it: `+` is a space. Strict about `%` and UTF-8. */
function formDecode(text: string): string {
  const spaced = text.includes("+") ? text.replaceAll("+", " ") : text;
  const decoded = orNull(() => decodeURIComponent(spaced));
  if (decoded !== null) return decoded;
  throw badRequest(`Cannot decode "${text}" in the query: malformed percent-encoding or UTF-8`);
}
