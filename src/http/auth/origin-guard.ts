import { REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import type { HeaderReader } from "../message/header-reader.ts";
import { type HeaderRecord, TIMEOUT_HEADER } from "../message/http-request.ts";
import { BINDING_HEADER } from "../message/paths.ts";
import { HttpProblem } from "../message/problem.ts";

/** Listed explicitly: `*` does not cover requests with credentials, and old browsers do not support it. */
const EXPOSED_HEADERS =
  "Accept-Ranges, Age, Content-Length, Content-Range, Date, ETag, Gyre-Cluster, Gyre-Context, Gyre-Echo, Gyre-Ended-Grants, Gyre-Layout, Gyre-Majority, Gyre-Rate-Limit, Gyre-Revision, Gyre-Session, Gyre-Siblings, Gyre-Size, Gyre-Deleted-Siblings, Gyre-Acks, Gyre-Metadata, Gyre-Expires, Gyre-Default-Consistency, Gyre-Default-TTL, Gyre-Durability, Gyre-Timeout, Gyre-Tokens, Gyre-Touches, Last-Modified, Retry-After, Server-Timing, WWW-Authenticate, X-Request-Id";
const ALLOWED_METHODS = "GET, HEAD, PUT, DELETE, POST";
const ALLOWED_HEADERS =
  "Accept, Authorization, Content-Type, Gyre-Cluster, Gyre-Context, Gyre-Echo, Gyre-Issued, Gyre-Layout, Gyre-Metadata, Gyre-Sequence, Gyre-Session, Gyre-Timeout, Gyre-Write-Id, Idempotency-Key, If-Match, If-Modified-Since, If-None-Match, If-Range, If-Unmodified-Since, Last-Event-ID, Range";
const PREFLIGHT_MAX_AGE_SECONDS = "600";

/** An IP address, which DNS cannot redirect. */
const IP_LITERAL = /^(?:\d{1,3}(?:\.\d{1,3}){3}|\[[0-9a-f:.]+\])$/;

export interface OriginGuard {
  /** Response headers to add (null for none). @throws HttpProblem 403. */
  check(url: string, method: string, headers: HeaderReader, isHttps?: boolean): HeaderRecord | null;
  preflightHeaders(cors: HeaderRecord): HeaderRecord;
}

/**
 * Protects a node that trusts anyone on its port from foreign web pages: they may neither reach it under their own name
 * (DNS rebinding) nor send it writes (CSRF). The dashboard shares the node's origin; `--cors-origin` allows others.
 *
 * By default, host names are checked only while the node advertises a loopback address. Any other address means that it
 * was put on a network on purpose, behind names that it cannot know, and then it needs a token. So does the HTTPS
 * listener, which serves every name.
 */
export function createOriginGuard(options: {
  readonly ownUrl: string;
  readonly checksHost?: boolean | undefined;
  readonly corsOrigins: readonly string[];
  readonly requestTimeoutMs?: number;
}): OriginGuard {
  const ownHost = authorityOf(options.ownUrl);
  const checksNames = options.checksHost ?? isLocalName(hostnameOf(ownHost));
  const anyOrigin = options.corsOrigins.includes("*");
  const allowed = new Set(options.corsOrigins);
  // Nearly every request names the same host as the previous one.
  let acceptedPrefix = "";

  const checkHost = (url: string, headers: HeaderReader): void => {
    // Some health checks speak HTTP/1.0 without Host, and Bun then gives only the path. Browsers always send Host.
    if (url.startsWith("/") && headers.get("host") === null) return;
    if (url.startsWith(acceptedPrefix) && acceptedPrefix !== "") return;
    const host = authorityOf(url);
    if (isWorkerd(host, headers)) return;
    const name = hostnameOf(host);
    if (checksNames && host !== ownHost && !isLocalName(name) && !IP_LITERAL.test(name)) {
      throw new HttpProblem(
        "forbidden",
        `This node does not serve the host "${host}": use a loopback address, or start it with --advertise and that name`,
      );
    }
    acceptedPrefix = `${url.slice(0, url.indexOf("://") + 3)}${host}/`;
  };

  const corsHeaders = (origin: string): HeaderRecord => ({
    "access-control-allow-origin": anyOrigin ? "*" : origin,
    "access-control-expose-headers": EXPOSED_HEADERS,
    // A page cannot read the response to a preflight, so this tells it that it may send the header.
    [TIMEOUT_HEADER]: String(options.requestTimeoutMs ?? REQUEST_TIMEOUT_DEFAULT_MS),
  });

  return {
    check: (url, method, headers, isHttps) => {
      if (isHttps !== true) checkHost(url, headers);
      const origin = headers.get("origin");
      if (origin === null) {
        if (!anyOrigin) refuseCrossSite(method, headers);
        return null;
      }
      if (anyOrigin || allowed.has(origin)) return corsHeaders(origin);
      if (authorityOf(origin) === authorityOf(url)) return null;
      throw new HttpProblem(
        "forbidden",
        `This node does not serve pages from ${origin.slice(0, 200)}: start it with --cors-origin to allow them`,
      );
    },
    preflightHeaders: (cors) => ({
      ...cors,
      "access-control-allow-methods": ALLOWED_METHODS,
      "access-control-allow-headers": ALLOWED_HEADERS,
      "access-control-max-age": PREFLIGHT_MAX_AGE_SECONDS,
    }),
  };
}

/** workerd's KV binding always names this host. A page could be served under it too, but cannot omit User-Agent. */
export function isWorkerd(host: string, headers: HeaderReader): boolean {
  if (host !== "fake-host" || headers.get(BINDING_HEADER) === null) return false;
  return headers.get("user-agent") === null && headers.get("origin") === null;
}

/**
 * Simple cross-site gets (images, scripts) carry no Origin, but do carry Sec-Fetch-Site. Following a link is allowed.
 */
function refuseCrossSite(method: string, headers: HeaderReader): void {
  if (headers.get("sec-fetch-site") !== "cross-site") return;
  const navigates = headers.get("sec-fetch-mode") === "navigate";
  if (navigates && (method === "GET" || method === "HEAD")) return;
  throw new HttpProblem("forbidden", "This node does not serve cross-site requests");
}

/** `host:port` of a URL or an origin; "" when there is none, as in the origin `null`. */
function authorityOf(url: string): string {
  const scheme = url.indexOf("://");
  if (scheme === -1) return "";
  const start = scheme + 3;
  const end = url.indexOf("/", start);
  return (end === -1 ? url.slice(start) : url.slice(start, end)).toLowerCase();
}

function hostnameOf(authority: string): string {
  const port = authority.lastIndexOf(":");
  const hasPort = port !== -1 && !authority.endsWith("]");
  return hasPort ? authority.slice(0, port) : authority;
}

/** Whether a Host header names this machine by a loopback name or address. */
export function isLocalHost(host: string): boolean {
  return isLocalName(hostnameOf(host.toLowerCase()));
}

function isLocalName(name: string): boolean {
  return (
    name === "localhost" ||
    name.endsWith(".localhost") ||
    name === "[::1]" ||
    (name.startsWith("127.") && IP_LITERAL.test(name))
  );
}

type CorsOrigin =
  | { readonly ok: true; readonly origin: string }
  /** No page can have this origin. */
  | { readonly ok: false; readonly advice: string };

/** Origins of extensions and apps, such as `chrome-extension://id`. URL computes no origin for these schemes. */
const OTHER_SCHEME = /^[a-z][a-z0-9+.-]*:\/\/[^/?#*]+$/;

/** Normalizes a `--cors-origin` to what browsers send: lower case, without a default port or trailing slash. */
export function parseCorsOrigin(text: string): CorsOrigin {
  if (text === "*" || text === "null") return { ok: true, origin: text };
  if (text.includes("*")) {
    return {
      ok: false,
      advice: "* is only valid alone, for all origins: name each origin in full",
    };
  }
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url?.protocol !== "http:" && url?.protocol !== "https:") {
    if (OTHER_SCHEME.test(text)) return { ok: true, origin: text };
    return { ok: false, advice: "want scheme, host and port, such as https://app.example" };
  }
  if (url.origin === url.href.slice(0, -1)) return { ok: true, origin: url.origin };
  return { ok: false, advice: `an origin ends with its host and port: want ${url.origin}` };
}
