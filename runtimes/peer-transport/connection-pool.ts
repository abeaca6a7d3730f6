/** The connections to one peer: which one carries a request, and when one is opened or closed. */
import type {
  PeerRequest,
  PeerResponse,
  StreamReader,
  TransportFailure,
  UpgradeResponse,
} from "../../src/env/transport.ts";
import { monotonicMs, setTimeout } from "../system/real-timers.ts";
import type { PeerTls } from "../tls/peer-tls.ts";
import { HandshakeWindow } from "./handshake-window.ts";
import type { HostResolver } from "./host-resolver.ts";
import {
  type ConnectionOwner,
  fail,
  OutgoingConnection,
  type PendingRequest,
} from "./outgoing-connection.ts";
import type { Address } from "./peer-address.ts";

export interface PoolOptions {
  /** A larger response fails the request. */
  readonly responseBytesMax: number;
  /** Per peer. Each connection carries one request at a time, and further requests queue. */
  readonly connectionsMax?: number;
  readonly tls?: PeerTls | null;
}

const CONNECTIONS_MAX = 256;
/** Queued requests per peer. Further ones fail unsent. */
const WAITING_MAX = 1_024;

export class ConnectionPool implements ConnectionOwner {
  readonly address: Address;
  readonly resolver: HostResolver;
  readonly responseBytesMax: number;
  readonly tls: PeerTls | null;
  lacksTls = false;
  readonly #connectionsMax: number;
  readonly #open = new Set<OutgoingConnection>();
  /** Those that are not established yet. */
  readonly #connecting = new Set<OutgoingConnection>();
  readonly #handshakes = new HandshakeWindow();
  /** Used as a stack, so that surplus connections stay idle and get closed. */
  readonly #idle: OutgoingConnection[] = [];
  #waiting: PendingRequest[] = [];

  constructor(address: Address, resolver: HostResolver, options: PoolOptions) {
    const { connectionsMax = CONNECTIONS_MAX, responseBytesMax, tls = null } = options;
    this.address = address;
    this.resolver = resolver;
    this.#connectionsMax = connectionsMax;
    this.responseBytesMax = responseBytesMax;
    this.tls = tls;
  }

  call(request: PeerRequest, reader: StreamReader | null): Promise<UpgradeResponse> {
    const deadForMs = request.use?.deadForMs;
    if (deadForMs === undefined) return this.#call(request, reader, false);
    const hasOvertaken = request.use?.hasOvertaken;
    if (this.tls !== null && hasOvertaken !== undefined)
      return this.#callAgain(request, deadForMs, hasOvertaken);
    this.closeIdle(monotonicMs() - deadForMs);
    return this.#call(request, reader, true);
  }

  /**
   * Sends the second copy of an overdue request. Usually the peer is only slow, and replacing its TLS connections would
   * slow it further. So they are closed only if this copy overtakes the first, and one that has just worked may
   * carry it.
   */
  async #callAgain(
    request: PeerRequest,
    deadForMs: number,
    hasOvertaken: (response: PeerResponse) => boolean,
  ): Promise<UpgradeResponse> {
    const deadBeforeMs = monotonicMs() - deadForMs;
    // The first half of the wait proves nothing: all connections may have died before the first response was due.
    const liveSinceMs = deadBeforeMs + deadForMs / 2;
    const hasLiveConnection = (this.#idle.at(-1)?.lastUsedMs ?? deadBeforeMs) > liveSinceMs;
    const response = await this.#call(request, null, !hasLiveConnection);
    if (hasOvertaken(response)) this.closeIdle(deadBeforeMs);
    return response;
  }

  #call(
    request: PeerRequest,
    reader: StreamReader | null,
    needsNewConnection: boolean,
  ): Promise<UpgradeResponse> {
    return new Promise((resolve, reject) => {
      const pending: PendingRequest = {
        request,
        reader,
        resolve,
        reject,
        timer: setTimeout(() => this.#onTimeout(pending), request.timeoutMs),
        connection: null,
        needsTls: false,
        needsNewConnection,
      };
      if (needsNewConnection && this.#open.size < this.#connectionsMax) this.#connect(pending);
      else this.send(pending);
    });
  }

  send(pending: PendingRequest): void {
    while (this.#idle.at(-1)?.isCurrent === false) this.#idle.at(-1)?.close();
    const free = this.#idle.pop() ?? this.#connecting.values().find(({ isFree }) => isFree);
    if (free !== undefined) free.start(pending);
    else if (this.#mayConnect) this.#connect(pending);
    else if (this.#waiting.length < WAITING_MAX) this.#waiting.push(pending);
    else fail(pending, "Cannot call peer: too many requests are waiting for a connection");
  }

  get usesTls(): boolean {
    return this.tls !== null && !(this.lacksTls && this.tls.allowsPlain);
  }

  established(connection: OutgoingConnection, handshakeMs: number | null): void {
    this.#connecting.delete(connection);
    if (handshakeMs !== null) this.#handshakes.noteHandshake(handshakeMs);
    this.#connectWaiting();
  }

  refused(message: string, failure: TransportFailure): void {
    // Each waiting request would otherwise try in turn, and learn the same much later.
    if (this.#open.size === this.#connecting.size) this.#failWaiting(message, failure);
  }

  release(connection: OutgoingConnection): void {
    const next = this.#takeRepeatable() ?? this.#takeFromHandshake() ?? this.#waiting.shift();
    if (next !== undefined) connection.start(next);
    else this.#idle.push(connection);
  }

  /**
   * These go first. They are the short reads and writes of replicas, without which a forwarded request that holds a
   * connection of the peer cannot end.
   */
  #takeRepeatable(): PendingRequest | undefined {
    const at = this.#waiting.findIndex(({ request }) => request.use?.onHeard !== undefined);
    return at < 0 ? undefined : this.#waiting.splice(at, 1)[0];
  }

  #takeFromHandshake(): PendingRequest | undefined {
    for (const connection of this.#connecting) {
      const pending = connection.yieldRequest();
      if (pending !== undefined) return pending;
    }
    return undefined;
  }

  forget(connection: OutgoingConnection): void {
    this.#open.delete(connection);
    this.#connecting.delete(connection);
    const at = this.#idle.indexOf(connection);
    if (at >= 0) this.#idle.splice(at, 1);
    // The peer may have restarted with TLS.
    if (this.#open.size === 0) this.lacksTls = false;
    this.#connectWaiting();
  }

  closeIdle(unusedSinceMs: number): void {
    for (const connection of [...this.#idle]) {
      if (connection.lastUsedMs <= unusedSinceMs) connection.close();
    }
  }

  close(): void {
    this.#failWaiting("Cannot call peer: the transport is closed", { sent: false });
    for (const connection of [...this.#open]) connection.close();
  }

  #failWaiting(message: string, failure: TransportFailure): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const pending of waiting) fail(pending, message, failure);
  }

  get #mayConnect(): boolean {
    const isLimited = this.usesTls && this.#connecting.size >= this.#handshakes.size;
    return !isLimited && this.#open.size < this.#connectionsMax;
  }

  #connectWaiting(): void {
    while (this.#mayConnect) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      this.#connect(next);
    }
  }

  #connect(pending: PendingRequest): void {
    const connection = new OutgoingConnection(this);
    this.#open.add(connection);
    this.#connecting.add(connection);
    connection.start(pending);
  }

  #onTimeout(pending: PendingRequest): void {
    if (pending.connection !== null) {
      const reason = `no response within ${Math.round(pending.request.timeoutMs)} ms`;
      // Connections that may be dead must leave room for new ones.
      if (this.#open.size <= this.#connectionsMax / 2) pending.connection.abandon(pending, reason);
      else pending.connection.close(reason);
      return;
    }
    this.#waiting = this.#waiting.filter((other) => other !== pending);
    fail(pending, "Cannot call peer: timed out waiting for a connection");
  }
}
