/** Chooses the server to try: the first one, in the caller's order, that has not failed recently. */

import { cannotUse } from "../contract/checks.ts";

/** A server that failed is tried last for this long. The time doubles with each failed probe. */
const COOL_DOWN_MS = 5_000;
const COOL_DOWN_MAX_MS = 40_000;

export interface Endpoints {
  /**
   * All servers, best first; never empty. A server may still hang after its cool-down, so a request that is not
   * `repeatable` avoids it for one more cool-down and leaves the probing to repeatable requests.
   */
  order(repeatable: boolean): readonly string[];
  /** Call before each attempt. The first attempt after a cool-down is a probe; other requests go elsewhere. */
  attempted(endpoint: string): void;
  failed(endpoint: string): void;
  succeeded(endpoint: string): void;
}

type CoolDown = readonly [lengthMs: number, endMs: number];

/** @throws TypeError if there is no address, or one is not an http(s) base URL. */
export function createEndpoints(addresses: readonly string[], nowMs: () => number): Endpoints {
  const all = addresses.map(parseEndpoint);
  if (all.length === 0) throw new TypeError("Cannot create a client without endpoints, want a URL");
  const coolDowns = new Map<string, CoolDown>();
  const coolDownOf = (endpoint: string): CoolDown => coolDowns.get(endpoint) ?? [0, nowMs()];
  /** Leaves a cool-down that is running alone: when many requests fail together, only the first failure counts. */
  const begin = (endpoint: string, lengthMs: number): void => {
    if (lengthMs && coolDownOf(endpoint)[1] <= nowMs())
      coolDowns.set(endpoint, [lengthMs, nowMs() + lengthMs]);
  };
  return {
    order: (repeatable) => {
      // If all have failed, prefer a server that failed once to one that has been down for long.
      const rankOf = (endpoint: string): number => {
        const [lengthMs, endMs] = coolDownOf(endpoint);
        return nowMs() < endMs + (repeatable ? 0 : lengthMs) ? lengthMs : 0;
      };
      return coolDowns.size ? [...all].sort((a, b) => rankOf(a) - rankOf(b)) : all;
    },
    attempted: (endpoint) =>
      begin(endpoint, Math.min(COOL_DOWN_MAX_MS, coolDownOf(endpoint)[0] * 2)),
    failed: (endpoint) => begin(endpoint, coolDownOf(endpoint)[0] || COOL_DOWN_MS),
    succeeded: (endpoint) => coolDowns.delete(endpoint),
  };
}

function parseEndpoint(address: string): string {
  try {
    const { protocol, search, origin, pathname } = new URL(address);
    if (/^https?:$/.test(protocol) && !search) return origin + pathname.replace(/\/+$/, "");
  } catch {
    // Refused below. Not every runtime has URL.canParse.
  }
  throw cannotUse(
    `the endpoint ${JSON.stringify(address)}, want a URL such as http://127.0.0.1:7070`,
  );
}
