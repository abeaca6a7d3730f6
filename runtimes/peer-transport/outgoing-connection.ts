/** One connection to a peer: its handshake, and the HTTP/1.1 exchange of each request (see transport-net.ts). */
import { Buffer } from "node:buffer";
import { connect, isIP, type LookupFunction, type Socket } from "node:net";
import { freeBytes } from "../../src/env/free-bytes.ts";
import {
  type PeerRequest,
  type StreamReader,
  TransportError,
  type TransportFailure,
  type UpgradeResponse,
} from "../../src/env/transport.ts";
import { clearTimeout, monotonicMs, setTimeout } from "../system/real-timers.ts";
import { takeBytes } from "../system/send-slab.ts";
import type { LookupOptions, PeerTls, TlsAttempt } from "../tls/peer-tls.ts";
import type { HostResolver } from "./host-resolver.ts";
import type { Address } from "./peer-address.ts";
import {
  CLOSING_NOTICE,
  HEAD_BYTES_MAX,
  parseResponseHead,
  type ResponseHead,
  SWITCHING_PROTOCOLS,
  TLS_HEADER,
  UPGRADE_HEADERS,
  WANTS_TLS,
} from "./peer-head.ts";
import { plain, UpgradedSocket } from "./upgraded-socket.ts";

/** From when the address is known. */
const CONNECT_TIMEOUT_MS = 3_000;
/** From when the peer's machine has accepted the connection. A busy peer would only get the same work again. */
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** How long a TLS connection waits for the response to a request that has timed out, so that it can be used again. */
const LATE_RESPONSE_MS = 10_000;
/** Up to this size, head and body are copied into one write. Above it, the copy costs more than a second write. */
const ONE_WRITE_BYTES_MAX = 16_384;
/** A body that spans several reads is preallocated only up to this size, because its length is unauthenticated. */
const GATHERED_BYTES_MAX = 1 << 20;

export interface PendingRequest {
  readonly request: PeerRequest;
  /** Set if the request asks for an upgrade. */
  readonly reader: StreamReader | null;
  readonly resolve: (response: UpgradeResponse) => void;
  readonly reject: (error: TransportError) => void;
  timer: ReturnType<typeof setTimeout>;
  connection: OutgoingConnection | null;
  /** The peer has refused it in plaintext, so it is not sent that way again. */
  needsTls: boolean;
  /** No other connection than its own may carry it. */
  readonly needsNewConnection: boolean;
}

/** The pool of a connection. */
export interface ConnectionOwner {
  readonly address: Address;
  readonly resolver: HostResolver;
  readonly responseBytesMax: number;
  readonly tls: PeerTls | null;
  /** The peer has refused a handshake. While plaintext is allowed, further connections do not try one. */
  lacksTls: boolean;
  /** A new connection begins with a handshake. */
  readonly usesTls: boolean;
  /** REQUIRES: the request is not assigned to a connection. */
  send(pending: PendingRequest): void;
  /** `handshakeMs` is null for a plain connection. */
  established(connection: OutgoingConnection, handshakeMs: number | null): void;
  /** The peer or the network has ended a connection before it was established. */
  refused(message: string, failure: TransportFailure): void;
  /** The connection is free for another request. */
  release(connection: OutgoingConnection): void;
  /** The connection is closed. */
  forget(connection: OutgoingConnection): void;
}

export function fail(
  pending: PendingRequest,
  message: string,
  failure: TransportFailure = { sent: false },
): void {
  clearTimeout(pending.timer);
  pending.reject(new TransportError(message, failure));
}

/** A name with several addresses fails with an error for each, and has no message of its own. */
function messageOf(error: Error): string {
  return error instanceof AggregateError ? error.errors.map(messageOf).join(", ") : error.message;
}

/** One socket, with one request at a time until it is upgraded. */
export class OutgoingConnection {
  lastUsedMs = 0;
  readonly #pool: ConnectionOwner;
  readonly #beganMs = monotonicMs();
  #socket: Socket;
  #connectTimer: ReturnType<typeof setTimeout> | undefined;
  /** Set while the connection waits for the addresses of its host. */
  #cancelLookup: (() => void) | null = null;
  /** Set if the latest lookup had failed when the connection began. */
  #dnsFailure: string | null = null;
  readonly #tlsReloads: number | undefined;
  /** Undefined for a plain connection. */
  #attempt: TlsAttempt | undefined;
  #connected = false;
  #closed = false;
  /** A listener sends only one. */
  #hasClosingNotice = false;
  #pending: PendingRequest | null = null;
  #upgraded: UpgradedSocket | null = null;
  #head: ResponseHead | null = null;
  /** Unconsumed bytes: of the head until it is complete, then of the body. */
  #chunks: Buffer[] = [];
  #bytes = 0;
  /** The preallocated body, or null if it is collected in `#chunks`. */
  #body: Buffer | null = null;

  constructor(pool: ConnectionOwner) {
    this.#pool = pool;
    const tls = pool.usesTls ? pool.tls : null;
    this.#tlsReloads = pool.tls?.reloads;
    this.#attempt = tls?.connect(pool.address, this.#lookupOptions());
    this.#socket = this.#attempt?.socket ?? this.#connectPlain();
    if (isIP(pool.address.host) !== 0) this.#startConnectTimer();
    this.#listen(this.#socket);
  }

  /** With autoSelectFamily, the socket asks for all addresses and tries them in turn. */
  #lookupOptions(): LookupOptions {
    return { lookup: this.#lookup, autoSelectFamily: true };
  }

  #connectPlain(): Socket {
    const { host, port } = this.#pool.address;
    return connect({ host, port, noDelay: true, ...this.#lookupOptions() });
  }

  /** Set if TLS is configured but this connection is plain. */
  get #unusedTls(): PeerTls | null {
    return this.#attempt === undefined ? this.#pool.tls : null;
  }

  /** False once the certificates were reloaded, or plaintext has ended. The connection is then not used again. */
  get isCurrent(): boolean {
    return this.#tlsReloads === this.#pool.tls?.reloads && this.#unusedTls?.allowsPlain !== false;
  }

  /** It has no request. Before it is established, that means that its request has timed out or moved. */
  get isFree(): boolean {
    return this.#pending === null;
  }

  /** Called by each new socket, unless the host is an IP address. */
  readonly #lookup: LookupFunction = (host, _options, done) => {
    clearTimeout(this.#connectTimer);
    if (this.#closed) return;
    this.#cancelLookup = this.#pool.resolver.resolve(host, ({ addresses, failure }) => {
      this.#cancelLookup = null;
      if (addresses.length === 0) {
        this.#end(`${failure}`, { isDns: true });
        return;
      }
      this.#dnsFailure = failure;
      this.#startConnectTimer();
      done(null, [...addresses]);
    });
  };

  #startConnectTimer(timeoutMs = CONNECT_TIMEOUT_MS): void {
    clearTimeout(this.#connectTimer);
    this.#connectTimer = setTimeout(() => this.close("connecting took too long"), timeoutMs);
  }

  #listen(socket: Socket): void {
    if (this.#attempt !== undefined)
      socket.once("connect", () => this.#startConnectTimer(HANDSHAKE_TIMEOUT_MS));
    socket.on(this.#attempt === undefined ? "connect" : "secureConnect", () => {
      this.#connected = true;
      this.lastUsedMs = monotonicMs();
      clearTimeout(this.#connectTimer);
      if (this.#pending === null) this.#pool.release(this);
      else if (this.#attempt !== undefined) this.start(this.#pending);
      const handshakeMs = this.#attempt === undefined ? null : this.lastUsedMs - this.#beganMs;
      this.#pool.established(this, handshakeMs);
    });
    socket.on("data", (chunk: Buffer) => this.#onData(chunk));
    socket.on("error", (error) => this.#onLost(socket, messageOf(error), error));
    socket.on("end", () => this.#onLost(socket, "the peer closed the connection"));
    socket.on("close", () => this.#onLost(socket, "the connection was closed"));
  }

  /** The peer or the network has ended the connection. */
  #onLost(socket: Socket, reason: string, cause?: unknown): void {
    if (this.#closed || socket !== this.#socket) return;
    if (this.isFree) {
      // A peer that stops closes spare connections too. If it refuses TLS, the next request finds that out.
      this.close(reason);
      return;
    }
    const fallback = this.#attempt?.fallback() ?? null;
    const mayGoPlain = this.#pool.tls?.allowsPlain === true && this.#pending?.needsTls !== true;
    const goesPlain = mayGoPlain && this.#attempt?.lacksTls() === true;
    if (fallback === null && !goesPlain) {
      const tlsReason = this.#attempt?.failure() ?? null;
      const isTls = tlsReason !== null;
      if (!this.#connected && this.#dnsFailure === null) {
        const message = `Call to peer failed: ${tlsReason ?? reason}`;
        this.#pool.refused(message, { sent: false, cause, isTls });
      }
      this.close(tlsReason ?? reason, cause, isTls);
      return;
    }
    if (goesPlain) this.#pool.lacksTls = true;
    this.#attempt = fallback ?? undefined;
    this.#socket = fallback?.socket ?? this.#connectPlain();
    socket.destroy();
    if (isIP(this.#pool.address.host) !== 0) this.#startConnectTimer();
    this.#listen(this.#socket);
    if (this.#pending !== null) this.start(this.#pending);
  }

  start(pending: PendingRequest): void {
    this.#pending = pending;
    pending.connection = this;
    // A request that times out during the handshake must stay unsent.
    if (this.#attempt !== undefined && !this.#connected) return;
    const { address } = this.#pool;
    const { path, auth, body } = pending.request;
    const upgrade = pending.reader === null ? "" : UPGRADE_HEADERS;
    const head = `POST ${address.basePath}${path} HTTP/1.1\r\nhost: ${address.authority}\r\ncontent-length: ${body.length}\r\ngyre-auth: ${auth}\r\n${this.#unusedTls === null ? "" : TLS_HEADER}${upgrade}\r\n`;
    if (body.length <= ONE_WRITE_BYTES_MAX) {
      const whole = takeBytes(head.length + body.length);
      whole.write(head, 0, "latin1");
      whole.set(body, head.length);
      this.#socket.write(whole);
      return;
    }
    this.#socket.cork();
    this.#socket.write(head, "latin1");
    this.#socket.write(body);
    this.#socket.uncork();
  }

  /** Hands over a request that waits for this connection's handshake, which goes on. Undefined if there is none. */
  yieldRequest(): PendingRequest | undefined {
    const pending = this.#pending;
    const isInHandshake = this.#attempt !== undefined && !this.#connected;
    if (!isInHandshake || pending === null || pending.needsNewConnection) return undefined;
    this.#pending = null;
    return pending;
  }

  /**
   * Fails the request, which has timed out. A TLS connection stays, and is used again after its handshake or the late
   * response. Replacing it would cost a handshake just when the peer is too busy to respond.
   */
  abandon(pending: PendingRequest, reason: string): void {
    const isOfDns = this.#cancelLookup !== null || this.#dnsFailure !== null;
    // The caller may reuse the body, so the socket must have taken all of it.
    const isSending = this.#connected && this.#socket.writableLength > 0;
    if (this.#attempt === undefined || pending.reader !== null || isOfDns || isSending) {
      this.close(reason);
      return;
    }
    fail(pending, `Call to peer failed: ${reason}`, { sent: this.#connected });
    if (!this.#connected) {
      this.#pending = null;
      return;
    }
    const request = { ...pending.request, use: {}, body: new Uint8Array(0) };
    const timer = setTimeout(() => this.close(), LATE_RESPONSE_MS);
    this.#pending = { ...pending, request, timer };
  }

  /** Destroys the socket. A request in flight fails, and counts as unsent only if the socket never connected. */
  close(reason = "closed", cause?: unknown, isTls = false): void {
    if (this.#cancelLookup !== null) {
      const { host } = this.#pool.address;
      this.#end(`the DNS lookup of ${host} has not ended yet (${reason})`, { isDns: true });
    } else if (this.#dnsFailure !== null && !this.#connected) {
      this.#end(`${this.#dnsFailure}, and at its last address: ${reason}`, { cause, isDns: true });
    } else this.#end(reason, { cause, isTls });
  }

  #end(reason: string, failure: Omit<TransportFailure, "sent">): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#cancelLookup?.();
    clearTimeout(this.#connectTimer);
    const pending = this.#pending;
    this.#pending = null;
    this.#socket.destroy();
    if (pending !== null)
      fail(pending, `Call to peer failed: ${reason}`, { ...failure, sent: this.#connected });
    this.#pool.forget(this);
  }

  #onData(chunk: Buffer): void {
    if (this.#upgraded !== null) {
      this.#upgraded.onData(chunk);
      return;
    }
    if (this.#pending === null) {
      // Usually CLOSING_NOTICE.
      this.close("the peer sent unsolicited data");
      return;
    }
    if (this.#head === null) this.#pending.request.use?.onHeard?.();
    const at = this.#bytes;
    this.#bytes += chunk.length;
    if (this.#body === null) this.#chunks.push(chunk);
    else {
      // Excess bytes are rejected below.
      this.#body.set(chunk.subarray(0, this.#body.length - at), at);
      freeBytes(chunk);
    }
    if (this.#head === null && !this.#takeHead()) return;
    const head = this.#head;
    if (head === null || this.#bytes < head.bodyBytes) return;
    const excessBytes = this.#bytes - head.bodyBytes;
    // The notice may come in one read with the response. Its length suffices as a test, since a MAC covers the body.
    if (excessBytes === CLOSING_NOTICE.length)
      this.#finish(this.#pending, { ...head, keepsConnection: false });
    else if (excessBytes > 0 && head.keepsConnection)
      this.close("the peer sent more than it announced");
    else this.#finish(this.#pending, head);
  }

  /** False while the head is incomplete, or when it is refused. */
  #takeHead(): boolean {
    const received = this.#chunks.length === 1 ? this.#chunks[0] : Buffer.concat(this.#chunks);
    if (received === undefined) return false;
    this.#chunks = [received];
    const end = received.indexOf("\r\n\r\n", 0, "latin1");
    if (end < 0 || end > HEAD_BYTES_MAX) {
      if (received.length > HEAD_BYTES_MAX) this.close("the response head is too large");
      return false;
    }
    const head = parseResponseHead(received.toString("latin1", 0, end + 2));
    const mayBeNotice = head === undefined && !this.#hasClosingNotice;
    if (mayBeNotice && received.toString("latin1", 0, end + 4) === CLOSING_NOTICE) {
      this.#hasClosingNotice = true;
      this.#chunks = [received.subarray(end + 4)];
      this.#bytes -= end + 4;
      return this.#takeHead();
    }
    if (head === undefined || head.bodyBytes > this.#pool.responseBytesMax) {
      this.close("the response is too large, or not from a Gyre peer");
      return false;
    }
    this.#head = head;
    const begun = received.subarray(end + 4);
    this.#bytes = begun.length;
    if (begun.length < head.bodyBytes && head.bodyBytes <= GATHERED_BYTES_MAX) {
      this.#body = Buffer.allocUnsafeSlow(head.bodyBytes);
      this.#body.set(begun);
      this.#chunks = [];
      freeBytes(received);
    } else this.#chunks = [begun];
    return true;
  }

  #finish(pending: PendingRequest, head: ResponseHead): void {
    const unusedTls = this.#unusedTls;
    if (unusedTls !== null && head.auth !== "") unusedTls.plainRequests++;
    const upgrades = head.offersTls && unusedTls !== null;
    if (upgrades && head.status === WANTS_TLS) {
      pending.needsTls = true;
      this.#pending = null;
      pending.connection = null;
      this.#pool.lacksTls = false;
      this.close();
      this.#pool.send(pending);
      return;
    }
    const whole =
      this.#body ?? (this.#chunks.length === 1 ? this.#chunks[0] : Buffer.concat(this.#chunks));
    this.#body = null;
    this.#chunks = [];
    this.#bytes = 0;
    this.#head = null;
    this.#pending = null;
    clearTimeout(pending.timer);
    this.lastUsedMs = monotonicMs();
    const { status, auth } = head;
    const isCurrent = (): boolean => this.isCurrent;
    if (upgrades) this.#pool.lacksTls = false;
    const switches = status === SWITCHING_PROTOCOLS;
    if (switches && pending.reader !== null && !upgrades) {
      const { reader } = pending;
      this.#upgraded = new UpgradedSocket(this.#socket, isCurrent, () => reader);
      pending.resolve({ status, auth, body: new Uint8Array(0), socket: this.#upgraded });
      return;
    }
    if (head.keepsConnection && !upgrades && !switches && isCurrent()) this.#pool.release(this);
    else this.close();
    const response = { status, auth, body: plain(whole ?? Buffer.alloc(0), head.bodyBytes) };
    const dnsFailure = this.#dnsFailure;
    pending.resolve(dnsFailure === null ? response : { ...response, dnsFailure });
  }
}
