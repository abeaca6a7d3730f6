/** A client's endpoints, in the order in which to try them. */

import { cannotUse } from "../contract/checks.ts";
import type { Link } from "../transport/request.ts";
import { untilReset } from "../transport/scope.ts";
import { type EndpointState, stateOf } from "./endpoint-state.ts";

/**
 * All servers, best first: in the caller's order, but those that have failed recently last. Never empty. A server may
 * still be down after its cool-down, so a request that is not safe to repeat avoids it until another has succeeded.
 */
export type EndpointOrder = (isSafeToRepeat: boolean) => readonly EndpointState[];

/** @throws TypeError if there is no address, or one is not an http(s) base URL. */
export function endpointOrder(link: Link, addresses: readonly string[]): EndpointOrder {
  const urls = addresses.map(parseEndpoint);
  if (urls.length === 0)
    throw new TypeError("Cannot create a client without endpoints, want a URL");
  const states = untilReset(link.scope, () => urls.map((url) => stateOf(link, url)));
  return (isSafeToRepeat) => {
    const all = states();
    return all.every(({ status }) => status === "healthy")
      ? all
      : [...all].sort((a, b) => a.rank(isSafeToRepeat) - b.rank(isSafeToRepeat));
  };
}

/**
 * The addresses in a list such as that of GYRE_URL. A comma within a path is part of its address. Anything but a string
 * is left to `parseEndpoint`, as is the empty address after a final comma.
 */
export function splitEndpoints(list: string): string[] {
  return typeof list === "string" ? list.split(/,(?=\s*(?:[a-z]+:\/\/|$))/i) : [list];
}

/** @throws TypeError */
export function parseEndpoint(address: string): string {
  try {
    const { protocol, search, origin, pathname } = new URL(address);
    // URL accepts a comma in a host, where it means that the next address of a list lacks its scheme.
    if (/^https?:$/.test(protocol) && !search && !origin.includes(","))
      return origin + pathname.replace(/\/+$/, "");
  } catch {
    // Refused below. Not every runtime has URL.canParse.
  }
  throw cannotUse(
    `the endpoint ${JSON.stringify(address)}, want a URL such as http://127.0.0.1:7070`,
  );
}
