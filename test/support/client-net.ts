/** A network for the client: servers as functions, and a clock that stands still unless it is told to move. */
import { GyreConnectionError, GyreError } from "../../src/client/contract/errors.ts";
import type { ClientWorld } from "../../src/client/contract/http.ts";
import { connectionRefused } from "./cli-platform.ts";

/** Servers are functions. Only sleeps and unresponsive servers advance the clock. */
export interface Net {
  readonly world: Partial<ClientWorld>;
  readonly servers: Map<string, (target: string, init: RequestInit) => Promise<Response>>;
  /** Origins in the order they were called. */
  readonly calls: string[];
  /** The origin of each probe that a slow call has sent. These are not among `calls`. */
  readonly probes: string[];
  /** Serves those probes. By default they get no response, as from a frozen node. */
  onProbe: (target: string, init: RequestInit) => Promise<Response>;
  nowMs: number;
  sleptMs: number;
  /** Moves the clock, and fires the time-outs that are due. */
  pass(delayMs: number): void;
}

export const EU = "http://eu:1";
export const US = "http://us:1";

export function createNet(): Net {
  const timeouts = new Map<AbortController, number>();
  let isInTimer = false;
  const net: Net = {
    servers: new Map(),
    calls: [],
    probes: [],
    onProbe: (_target, init) => held(init),
    nowMs: 0,
    sleptMs: 0,
    pass: (delayMs) => {
      net.nowMs += delayMs;
      for (const [timeout, atMs] of timeouts) {
        if (atMs > net.nowMs) continue;
        timeouts.delete(timeout);
        isInTimer = true;
        timeout.abort(new DOMException("timed out", "TimeoutError"));
        isInTimer = false;
      }
    },
    world: {
      fetch: async (url, init) => {
        const { origin } = new URL(url);
        if (isInTimer && url.endsWith("/readyz")) {
          net.probes.push(origin);
          return await net.onProbe("/readyz", init);
        }
        net.calls.push(origin);
        const server = net.servers.get(origin);
        if (server === undefined) throw connectionRefused(url);
        return await server(url.slice(origin.length), init);
      },
      sendsOnce: true,
      nowMs: () => net.nowMs,
      sleep: (delayMs) => {
        net.pass(delayMs);
        net.sleptMs += delayMs;
        return Promise.resolve();
      },
      timeout: (delayMs) => {
        const timeout = new AbortController();
        timeouts.set(timeout, net.nowMs + delayMs);
        return timeout.signal;
      },
      chance: () => 0.5,
    },
  };
  return net;
}

export function refusal(
  status: number,
  code: string,
  more: object = {},
  headers: Record<string, string> = {},
) {
  return () =>
    Promise.resolve(
      Response.json(
        { type: `/docs#${code}`, status, code, detail: `because ${code}`, ...more },
        { status, headers: { "x-request-id": "r1", ...headers } },
      ),
    );
}

export const stored = () => Promise.resolve(new Response(null, { status: 204 }));
export const value = () => Promise.resolve(new Response("v", { headers: { etag: '"e"' } }));
export const broken = () =>
  Promise.reject(new TypeError("fetch failed", { cause: new Error("socket hang up") }));

/** Accepts the request and never responds. Time passes until the client gives up. */
export const silent = (net: Net) => async (_target: string, init: RequestInit) => {
  while (init.signal?.aborted === false) {
    net.pass(100);
    // The client may get a response from another server meanwhile.
    await new Promise((resolve) => setImmediate(resolve));
  }
  throw init.signal?.reason;
};

function held({ signal }: RequestInit): Promise<Response> {
  return new Promise((_, reject) => signal?.addEventListener("abort", () => reject(signal.reason)));
}

/** The response to a probe. Without `majority`, it is that of a proxy which hides the header. */
export const ready = (majority?: string) => () =>
  Promise.resolve(new Response("ok", { headers: majority ? { "gyre-majority": majority } : {} }));

/** What the client rejects with. @throws Error for anything else, and for success. */
export async function rejection(
  promise: Promise<unknown>,
): Promise<GyreError | GyreConnectionError> {
  const error = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  if (error instanceof GyreError || error instanceof GyreConnectionError) return error;
  throw new Error("Not a client error", { cause: error });
}
