/**
 * Tells a request that a program on this machine sent straight to the node from one that was passed on to it. Only the
 * former may go without an access token in a cluster that has none (docs/reference/security.md).
 */
import { WireHeaderReader } from "../message/header-reader.ts";
import type { HttpRequest } from "../message/http-request.ts";
import { isLocalHost, isWorkerd } from "./origin-guard.ts";

/** A proxy or tunnel that announces itself sends one of these. A remote client cannot make it leave them out. */
const PROXY_HEADERS = [
  "forwarded",
  "via",
  "x-forwarded-for",
  "x-forwarded-host",
  "x-forwarded-proto",
  "x-real-ip",
  "cf-ray",
] as const;

const LOOPBACK_ADDRESS = /^(?:::1$|(?:::ffff:)?127\.)/;
/** Saves parsing the usual Host. */
const USUAL_HOST = /^127\.0\.0\.1(?::\d+)?$/;

/**
 * What shows that the request is not direct, as the end of a sentence, or null if nothing does. A proxy that speaks
 * HTTP/1.1, names a loopback host and adds no header cannot be told from a local program.
 */
export function signOfProxy(req: HttpRequest): string | null {
  const { headers } = req;
  // Every anonymous request comes here, and most can have their fields read in place.
  const fields = headers instanceof WireHeaderReader ? headers.fields : null;
  for (const name of PROXY_HEADERS) {
    const isSent = fields === null ? headers.get(name) !== null : fields[name] !== undefined;
    if (isSent) return `it has the header ${name}`;
  }
  // A call within the process has neither a Host nor an address.
  const host = fields === null ? headers.get("host") : fields["host"];
  if (typeof host === "string" && !USUAL_HOST.test(host)) {
    if (!isLocalHost(host) && !isWorkerd(host, headers)) return "its Host is not a loopback name";
  }
  // A firewall rule can forward a port of the machine to loopback.
  const address = req.addressOf?.(req.raw);
  if (address !== undefined && !LOOPBACK_ADDRESS.test(address)) return `it comes from ${address}`;
  // That is the only trace of a plain `proxy_pass`.
  return req.isHttp10 ? "it is in HTTP/1.0, as nginx sends it" : null;
}
