/**
 * Mutual TLS between nodes, with certificates from files, derived from the cluster secret, or both. A certificate must
 * be signed by the cluster's authority; its names are not checked, because node addresses change. Authentication with
 * the cluster secret still applies on top.
 */
import { isIP, type Socket, type TcpNetConnectOpts } from "node:net";
import type { Server, TLSSocket } from "node:tls";
import type { PeerTlsOptions } from "../../src/config/config-peer-tls.ts";
import type { Env } from "../../src/env/env.ts";
import {
  NO_EXPIRY_MS,
  type PeerTlsStatus,
  type PlaintextSwitch,
} from "../../src/env/peer-tls-status.ts";
import { clearTimeout, setTimeout } from "../system/real-timers.ts";
import { AUTO_PROTOCOL, announcedAuthority, onFirstRecord, usesAuto } from "./client-hello.ts";
import {
  type ClusterSecrets,
  type DerivedCredentials,
  deriveCredentials,
} from "./derived-credentials.ts";
import { type Pems, tlsClient, tlsServer, verifyError } from "./handshake.ts";
import { HandshakeFailures } from "./handshake-failures.ts";
import { openPeerCertificate, type PeerCertificate } from "./peer-certificate.ts";

/** Timeout for the handshake, or for the first byte of a plain connection. */
const HANDSHAKE_MS = 10_000;

type TlsEnv = Pick<Env, "clock" | "logger">;

/** An outgoing connection. If the peer or the network ends it, call `fallback`, and without one `failure`. */
export interface TlsAttempt {
  /** Emits `secureConnect` once the peer is authenticated. */
  readonly socket: TLSSocket;
  /** Connects again if the peer needs this node's other certificate. It has then received nothing of the request. */
  fallback(): TlsAttempt | null;
  /** The peer took the connection, and ended it before it showed a certificate, as a node without TLS does. */
  lacksTls(): boolean;
  /** Records the failure, and returns the cause if that is TLS. */
  failure(): string | null;
}

interface Peer {
  readonly url: string;
  readonly host: string;
  readonly port: number;
}

/** How a socket gets from a host name to an address. */
export type LookupOptions = Required<Pick<TcpNetConnectOpts, "lookup" | "autoSelectFamily">>;

export class PeerTls implements PeerTlsStatus, PlaintextSwitch {
  allowsPlain: boolean;
  readonly isDefault: boolean;
  /** Counted by the transport and the listener. */
  plainRequests = 0;
  readonly failures: HandshakeFailures;
  /** At least one of these two is set. A connection uses one of them, for both its certificate and its trust. */
  readonly #files: PeerCertificate | null;
  readonly #derived: DerivedCredentials | null;

  /** REQUIRES: `secrets`, if `isAuto`. @throws Error with the cause if no peer could connect. */
  static async open(
    options: PeerTlsOptions,
    env: TlsEnv,
    secrets?: ClusterSecrets,
  ): Promise<PeerTls> {
    // Deno does not verify certificates reliably
    // (docs/internals/protocol/authentication.md#one-port-with-and-without-tls).
    if ("Deno" in globalThis) {
      throw new Error(
        "Cannot use TLS between nodes on Deno: run this node on Node or Bun, or give it --peer-tls off, and no " +
          "other option for peer TLS, to send keys and values in plaintext (docs/reference/security.md#tls-between-nodes)",
      );
    }
    const derived = options.isAuto && secrets ? deriveCredentials(secrets) : null;
    const files = "certFile" in options ? await openPeerCertificate(options, env) : null;
    if (derived !== null) {
      const { issuer, authorities } = derived;
      env.logger.info("peer-certificate-derived", { issuer, trusted: authorities.join(",") });
    }
    return new PeerTls(options, env, files, derived);
  }

  private constructor(
    options: PeerTlsOptions,
    env: TlsEnv,
    files: PeerCertificate | null,
    derived: DerivedCredentials | null,
  ) {
    this.allowsPlain = options.allowsPlain;
    this.isDefault = "isDefault" in options;
    this.failures = new HandshakeFailures(env);
    this.#files = files;
    this.#derived = derived;
  }

  refusePlain(): void {
    this.allowsPlain = false;
  }

  close(): void {
    this.#files?.close();
  }

  /** With both kinds of certificate, tries the derived one first. */
  connect(peer: Peer, lookup: LookupOptions): TlsAttempt {
    return this.#attempt(peer, lookup, this.#derived);
  }

  #attempt(peer: Peer, lookup: LookupOptions, derived: DerivedCredentials | null): TlsAttempt {
    const { url, host, port } = peer;
    const offer = derived && { ALPNProtocols: [AUTO_PROTOCOL, derived.issuer] };
    // For proxies that route by name. SNI allows neither an address nor a trailing dot (RFC 6066, 3).
    const name = isIP(host) === 0 && { servername: host.replace(/\.$/, "") };
    const to = { host, port, ...lookup, ...name, ...offer };
    const socket = tlsClient(this.#pems(derived), to).setNoDelay(true);
    const hasFallback = derived !== null && this.#files !== null;
    let isInHandshake = false;
    socket.once("connect", () => {
      isInHandshake = true;
    });
    socket.once("secureConnect", () => {
      isInHandshake = false;
    });
    return {
      socket,
      lacksTls: () => isInHandshake && verifyError(socket) === null,
      fallback: () =>
        hasFallback && verifyError(socket) !== null && !usesAuto(socket)
          ? this.#attempt(peer, lookup, null)
          : null,
      failure: this.failures.observe(url, socket, derived !== null),
    };
  }

  /** Those of the files, if `derived` is null. */
  #pems(derived: DerivedCredentials | null): Pems {
    const source = derived ?? this.#files;
    if (source === null) throw new Error("Cannot use TLS between nodes without a certificate");
    return source.pems;
  }

  /** Returns a connection handler that detects TLS, and calls `open` with plain or authenticated TLS sockets. */
  receiver(open: (socket: Socket, isSecure: boolean) => void, handshakesMax: number) {
    const handshakes = new Handshakes(handshakesMax);
    const servers = new WeakMap<Pems, Server>();
    const serverOf = (derived: DerivedCredentials | null): Server => {
      const pems = this.#pems(derived);
      const made = servers.get(pems);
      if (made !== undefined) return made;
      const server = tlsServer(pems, derived === null ? {} : { ALPNProtocols: [AUTO_PROTOCOL] });
      server.on("secureConnection", (socket) => {
        handshakes.end(socket);
        open(socket, true);
      });
      server.on("tlsClientError", (error, socket) => {
        this.failures.incoming(error, socket, derived !== null);
        socket.destroy();
      });
      servers.set(pems, server);
      return server;
    };
    return (socket: Socket): void => {
      handshakes.begin(socket);
      onFirstRecord(socket, (hello) => {
        if (hello !== null) {
          serverOf(this.#derivedFor(hello, socket)).emit("connection", socket);
          return;
        }
        handshakes.end(socket);
        open(socket, false);
        socket.resume();
      });
    };
  }

  /** Null if this caller gets the certificate from the files. */
  #derivedFor(hello: Buffer, { remoteAddress = "" }: Socket): DerivedCredentials | null {
    const derived = this.#derived;
    if (derived === null) return null;
    const authority = announcedAuthority(hello);
    if (authority === null) return this.#files === null ? derived : null;
    // Such a caller usually hangs up before it shows its certificate. The handshake goes on, so that it learns why.
    if (!derived.authorities.includes(authority))
      this.failures.metOtherSecret(remoteAddress, authority);
    return derived;
  }

  trouble(memberUrls: readonly string[]): string | null {
    // The only member of a cluster needs no certificate to serve its clients.
    const needsFiles = memberUrls.length > 0 && this.#derived === null;
    return (needsFiles ? this.#files?.expired() : null) ?? this.failures.cutOff(memberUrls);
  }

  /** A connection from before the latest reload is closed after its next request. */
  get reloads(): number {
    return this.#files?.reloads ?? 0;
  }

  get expiresAtMs(): number {
    return this.#files?.expiresAtMs ?? NO_EXPIRY_MS;
  }

  get isReloadRefused(): boolean {
    return this.#files?.isReloadRefused ?? false;
  }

  get failedHandshakes(): number {
    return this.failures.count;
  }

  /** Reads the files now, without waiting for their next check. Never rejects. */
  async reload(): Promise<void> {
    await this.#files?.reload();
  }
}

/** Connections whose caller is not identified yet. At the limit, the oldest is evicted. */
class Handshakes {
  readonly #max: number;
  readonly #late = new Map<string, { readonly socket: Socket; readonly timer: NodeJS.Timeout }>();

  constructor(max: number) {
    this.#max = max;
  }

  begin(socket: Socket): void {
    const [oldest] = this.#late.values();
    if (this.#late.size >= this.#max) oldest?.socket.destroy();
    const name = nameOf(socket);
    const timer = setTimeout(() => socket.destroy(), HANDSHAKE_MS);
    this.#late.set(name, { socket, timer });
    socket.on("error", () => socket.destroy());
    socket.once("close", () => this.#forget(name));
  }

  /** `socket` may be the TLS wrapper of the one passed to `begin`. */
  end(socket: Socket): void {
    this.#forget(nameOf(socket));
  }

  #forget(name: string): void {
    clearTimeout(this.#late.get(name)?.timer);
    this.#late.delete(name);
  }
}

/** Unique among the open connections of one listener. */
function nameOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}
