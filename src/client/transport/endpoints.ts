/** Chooses the server to try: the first one, in the caller's order, that has not failed recently. */

import { cannotUse } from "../contract/checks.ts";
import { type Health, remember } from "./health.ts";

/** A server that failed is tried last for this long. The time doubles with each failed trial. */
const COOL_DOWN_MS = 5_000;
const COOL_DOWN_MAX_MS = 40_000;

export interface Endpoints {
  /**
   * All servers, best first; never empty. A server may still be down after its cool-down, so a request that is not
   * `repeatable` avoids it until another one has succeeded there.
   */
  order(repeatable: boolean): readonly string[];
  /** Call before each attempt. The first attempt after a cool-down is a trial; other requests go elsewhere. */
  attempted(endpoint: string): void;
  /** Without `isDown`, as for a response that is late, the server stays as up or down as it was. */
  failed(endpoint: string, isDown?: boolean): void;
  succeeded(endpoint: string): void;
  isDown(endpoint: string): boolean;
}

/** @throws TypeError if there is no address, or one is not an http(s) base URL. */
export function createEndpoints(
  addresses: readonly string[],
  nowMs: () => number,
  health: Health = new Map(),
): Endpoints {
  const all = addresses.map(parseEndpoint);
  if (all.length === 0) throw new TypeError("Cannot create a client without endpoints, want a URL");
  const isDown = (endpoint: string): boolean => !!health.get(endpoint)?.isDown;
  /** A cool-down that is running keeps its end: when many requests fail together, only the first failure counts. */
  const begin = (endpoint: string, lengthMs: number, isNowDown = isDown(endpoint)): void => {
    const last = health.get(endpoint);
    const times = last && nowMs() < last.endMs ? last : { lengthMs, endMs: nowMs() + lengthMs };
    remember(health, endpoint, { ...times, isDown: isNowDown });
  };
  return {
    order: (repeatable) => {
      // If all have failed, prefer a server that still responds, and then one that has not been failing for long.
      const rankOf = (endpoint: string): number => {
        const last = health.get(endpoint);
        if (!last || (repeatable && last.endMs <= nowMs())) return 0;
        return last.lengthMs + (last.isDown ? COOL_DOWN_MAX_MS : 0);
      };
      return health.size ? [...all].sort((a, b) => rankOf(a) - rankOf(b)) : all;
    },
    attempted: (endpoint) => {
      const last = health.get(endpoint);
      if (last) begin(endpoint, Math.min(COOL_DOWN_MAX_MS, last.lengthMs * 2));
    },
    failed: (endpoint, isNowDown) =>
      begin(endpoint, health.get(endpoint)?.lengthMs ?? COOL_DOWN_MS, isNowDown),
    succeeded: (endpoint) => health.delete(endpoint),
    isDown,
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
