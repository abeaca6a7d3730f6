/** Builds what Node's `fetch` would hand to its dispatcher, for the requests where that is certain. */
import type { HttpRequest } from "../contract/http.ts";
import { type Bytes, CONTENT_TYPE } from "../contract/wire.ts";
import type { DispatchOptions } from "./interface.ts";

export interface PlainRequest extends Pick<HttpRequest, "method" | "target" | "fresh"> {
  readonly body?: unknown;
}

/** What `fetch` makes of an endpoint. */
interface Destination {
  readonly origin: string;
  readonly pathPrefix: string;
  readonly allowH2: false | undefined;
  /** The values of DEFAULT_HEADERS, which depend on the scheme and on the version of Node. */
  readonly defaults: Readonly<Record<string, string>>;
}

/** What `fetch` adds to every request, in its order. A Node that adds anything else is left to its `fetch`. */
const DEFAULT_HEADERS = "accept,accept-language,sec-fetch-mode,user-agent,accept-encoding";

/** `fetch` or the dispatcher drops, refuses or acts on these. */
const SPECIAL_HEADERS =
  /^(connection|content-length|expect|host|keep-alive|range|set-cookie|transfer-encoding|upgrade|(proxy|sec)-.*)$/;

/** With one of these, `fetch` bypasses caches. */
const CONDITIONS = /^if-(match|none-match|modified-since|unmodified-since|range)$/;

/**
 * A larger body may still be on its way when the response comes, and the dispatcher then treats the stream of `fetch`
 * differently from a buffer. Beside so many bytes, the cost of `fetch` matters little.
 */
const BODY_LENGTH_MAX = 64 * 1024;

/** Each cache below starts anew at this size. */
const CACHED_MAX = 1_000;

/** The characters that URL parsers leave alone. In a query they escape the apostrophe. */
const PLAIN_TARGET = /^\/[\w!$%&'()*+,./:;=@~-]*(\?[\w!$%&()*+,./:;=@~-]+)?$/;
const DOT_SEGMENT = /\/(\.|%2e){1,2}([/?]|$)/i;

/** Latin-1 without control characters, and without the whitespace at either end that `Headers` removes. */
const NORMAL_VALUE = /^(?![\t ])[\t -~\x80-\xff]*(?<![\t ])$/;

/** Set by undici's `setGlobalOrigin`. `fetch` then adds Origin and Referer. */
const GLOBAL_ORIGIN = Symbol.for("undici.globalOrigin.1");

/** Null for an endpoint that is left to `fetch`. */
const destinations = new Map<string, Destination | null>();
/** Header names in lower case, or null for one that is left to `fetch`. */
const lowerNames = new Map<string, string | null>();

/**
 * Undefined if `fetch` might alter or refuse the request.
 * REQUIRES: the global `fetch` is Node's own, and nobody changes the body's bytes.
 */
export function dispatchOptionsOf(
  endpoint: string,
  request: PlainRequest,
  given: Readonly<Record<string, string>>,
): DispatchOptions | undefined {
  const { method, target } = request;
  if (!PLAIN_TARGET.test(target) || DOT_SEGMENT.test(target)) return undefined;
  if (Reflect.get(globalThis, GLOBAL_ORIGIN) !== undefined) return undefined;
  const destination = destinationOf(endpoint);
  if (!destination) return undefined;
  const headers = headersOf(request, given, destination);
  const body = headers && bodyOf(request);
  if (!headers || body === undefined) return undefined;
  const { origin, pathPrefix, allowH2 } = destination;
  return { origin, path: pathPrefix + target, method, headers, body, maxRedirections: 0, allowH2 };
}

/**
 * Asks `fetch` itself, once, by giving it a dispatcher that sends nothing. It never calls that for an endpoint that it
 * refuses, such as one with a password or with the port of another protocol.
 */
function destinationOf(endpoint: string): Destination | null | undefined {
  const known = destinations.get(endpoint);
  if (known !== undefined) return known;
  if (destinations.size >= CACHED_MAX) destinations.clear();
  destinations.set(endpoint, null);
  const dispatch = (seen: { origin: string; path: string; headers: Destination["defaults"] }) => {
    const { origin, path, headers: defaults } = seen;
    if (Object.keys(defaults).join() !== DEFAULT_HEADERS || !/^[^?]*\/v1$/.test(path)) return;
    const pathPrefix = path.slice(0, -"/v1".length);
    const allowH2 = origin.startsWith("https:") ? false : undefined;
    destinations.set(endpoint, { origin, pathPrefix, allowH2, defaults });
  };
  if (!endpoint.includes("#"))
    fetch(`${endpoint}/v1`, { dispatcher: { dispatch } } as RequestInit).catch(() => undefined);
  return destinations.get(endpoint);
}

/** Null for no body, and undefined for one that is left to `fetch`. */
function bodyOf({ method, body }: PlainRequest): Bytes | string | null | undefined {
  const takesBody = method === "PUT" || method === "POST";
  if (body === undefined)
    return takesBody || method === "GET" || method === "DELETE" ? null : undefined;
  const isBuffered = typeof body === "string" || body instanceof Uint8Array;
  return takesBody && isBuffered && body.length <= BODY_LENGTH_MAX
    ? (body as Bytes | string)
    : undefined;
}

/** In the order and the spelling of `fetch`. The dispatcher adds Host, Connection and Content-Length. */
function headersOf(
  request: PlainRequest,
  given: Readonly<Record<string, string>>,
  { defaults }: Destination,
): string[] | undefined {
  const fields: string[] = [];
  const names: string[] = [];
  let bypassesCaches = Boolean(request.fresh);
  for (const name of Object.keys(given)) {
    const lower = lowerNameOf(name);
    const value = normalized(given[name]);
    if (lower === null || value === undefined) return undefined;
    bypassesCaches ||= lower.startsWith("if-") && CONDITIONS.test(lower);
    // Of two spellings, the later one takes the place of the earlier.
    const earlier = names.indexOf(lower);
    const place = earlier < 0 ? names.push(lower) - 1 : earlier;
    fields[2 * place] = name;
    fields[2 * place + 1] = value;
  }
  const add = (name: string, value = defaults[name] as string): void => {
    if (!names.includes(name)) fields.push(name, value);
  };
  if (typeof request.body === "string") add(CONTENT_TYPE, "text/plain;charset=UTF-8");
  add("accept");
  add("accept-language");
  add("sec-fetch-mode");
  add("user-agent");
  if (bypassesCaches) {
    add("pragma", "no-cache");
    add("cache-control", "no-cache");
  }
  add("accept-encoding");
  return fields;
}

function lowerNameOf(name: string): string | null {
  const known = lowerNames.get(name);
  if (known !== undefined) return known;
  if (lowerNames.size >= CACHED_MAX) lowerNames.clear();
  const lower = name.toLowerCase();
  const result = /^[A-Za-z][\w.-]*$/.test(name) && !SPECIAL_HEADERS.test(lower) ? lower : null;
  lowerNames.set(name, result);
  return result;
}

/** As `Headers` stores it. Undefined if that is not certain. */
function normalized(value: unknown): string | undefined {
  if (typeof value !== "string") return undefined;
  if (NORMAL_VALUE.test(value)) return value;
  const trimmed = value.replace(/^[\t\n\r ]+|[\t\n\r ]+$/g, "");
  return NORMAL_VALUE.test(trimmed) ? trimmed : undefined;
}
