/** Types and constants shared by the listeners of all runtimes. */

import type { Logger } from "../../src/env/logger.ts";
import type { PeerHandler, PeerRequestFilter } from "../../src/env/transport.ts";
import type { GyreNode } from "../../src/node.ts";
import type { KeyPair } from "../tls/https-credentials.ts";
import type { PeerTls } from "../tls/peer-tls.ts";

export interface Listener {
  /** Such as `http://127.0.0.1:7070`, with the port that was actually bound. */
  readonly url: string;
  /** Stops accepting, lets requests finish and drains kept-alive connections. After `graceMs` it closes everything. */
  close(graceMs?: number): Promise<void>;
}

export interface PeerListenOptions {
  readonly host: string;
  /** 0 for any free one. */
  readonly port: number;
  readonly handler: PeerHandler;
  /** Called before buffering a body that did not arrive with its head. */
  readonly admit: PeerRequestFilter;
  /** Limit for one request; above it, 413. */
  readonly bodyBytesMax: number;
  /** Limit for all bodies being received; above it, 503. */
  readonly arrivingBytesMax: number;
  readonly connectionsMax: number;
  /** Not on Deno. */
  readonly tls?: PeerTls | null;
}

/** `info` is what the listener knows beyond the Request object. Its `respondLive` enforces LIVE_BODY_END_MS. */
export type ClientFetch = (
  request: Request,
  info: NonNullable<Parameters<GyreNode["fetch"]>[1]>,
) => Promise<Response> | Response;

export interface ClientListenOptions {
  readonly host: string;
  /** 0 for any free one. */
  readonly port: number;
  /** Other processes of this user may listen there too, and the kernel spreads the connections. */
  readonly reusePort?: boolean;
  /**
   * Called when a stopping listener no longer accepts. It tells no client to reconnect before this has resolved,
   * because the new connection would reach a process that shares the port and is about to close it.
   */
  readonly whenPortIsClosed?: (() => Promise<void>) | undefined;
  /** The members of the machine, among which the limit on connections is divided. */
  readonly cores?: number | undefined;
  readonly fetch: ClientFetch;
  /**
   * Target prefixes whose requests may take the HTTP fast path (Node). For them, `fetch` must read only `method` and
   * `url` of the request, take the rest from `info`, and not modify a response created by `respond`.
   */
  readonly fastPath?: readonly string[];
  /** Receives the failures from which the listener recovers by itself. */
  readonly logger?: Logger;
}

export interface HttpsListenOptions extends ClientListenOptions {
  /** Read for each new connection. */
  readonly certificate: { readonly pems: KeyPair };
}

/** Timeout for bodies that the application does not time: small or unread ones. Then 408, and the connection closes. */
export const SHORT_BODY_MS = 30_000;
export const CLOSE_GRACE_MS = 5_000;
/** A client that has not taken the rest of a closed LiveBody by then is disconnected, or it would delay a stop. */
export const LIVE_BODY_END_MS = 1_000;
/** How long a stopping node waits for one more request on an idle connection. Longer than a round trip. */
export const DRAIN_IDLE_MS = 500;
export const DRAIN_POLL_MS = 25;
/**
 * How long to read and discard input after the last response of a connection. Closing at once would make the kernel
 * reset it, and the client would lose what it has not read yet (RFC 9112, section 9.6).
 */
export const LINGER_MS = 30_000;

export function urlOf(host: string, port: number): string {
  return host.includes(":") ? `http://[${host}]:${port}` : `http://${host}:${port}`;
}
