/**
 * Mutual TLS between nodes. A certificate must be signed by the cluster's authority; its names are not checked, because
 * node addresses change. Authentication with the cluster secret still applies on top.
 */
import type { Socket } from "node:net";
import type { Server, TLSSocket } from "node:tls";
import type { PeerTlsConfig } from "../../src/config/config-peer-tls.ts";
import type { Env } from "../../src/env/env.ts";
import type { PeerTlsStatus } from "../../src/env/peer-tls-status.ts";
import { dateFault, expiryMs, firstToExpire } from "./certificate-chain.ts";
import { type Credentials, checkCredentials, readPems } from "./credentials.ts";
import { tlsClient, tlsServer } from "./handshake.ts";
import { HandshakeFailures } from "./handshake-failures.ts";

const RELOAD_MS = 10_000;
/** Timeout for the handshake, or for the first byte of a plain connection. */
const HANDSHAKE_MS = 10_000;
const HANDSHAKE_RECORD = 0x16;
const DAY_MS = 86_400_000;
const EXPIRY_WARNING_DAYS = 14;

type TlsEnv = Pick<Env, "clock" | "logger">;

export class PeerTls implements PeerTlsStatus {
  readonly allowsPlain: boolean;
  readonly failures: HandshakeFailures;
  /** A connection from before the latest reload is closed after its next request. */
  reloads = 0;
  readonly #config: PeerTlsConfig;
  readonly #env: TlsEnv;
  readonly #timer: ReturnType<typeof setInterval>;
  #credentials: Credentials;
  /** Why the files on disk are not in use, or null if they are. */
  #refused: string | null = null;
  #expiryLogged: "expiring" | "expired" | null = null;
  #expiryLoggedMs = 0;

  /** @throws Error with the cause if no peer could connect with these files. */
  static async open(config: PeerTlsConfig, env: TlsEnv): Promise<PeerTls> {
    // Deno does not verify certificates reliably (docs/decisions/0038-one-port-with-and-without-tls.md).
    if ("Deno" in globalThis)
      throw new Error("Cannot use --peer-cert on Deno: run this node on Node or Bun");
    const credentials = await checkCredentials(config, readPems(config), env.clock.wallMs());
    return new PeerTls(config, env, credentials);
  }

  private constructor(config: PeerTlsConfig, env: TlsEnv, credentials: Credentials) {
    this.allowsPlain = config.allowsPlain;
    this.failures = new HandshakeFailures(env);
    this.#config = config;
    this.#env = env;
    this.#credentials = credentials;
    this.#logInUse();
    this.#checkExpiry();
    this.#timer = setInterval(() => void this.reload(), RELOAD_MS);
    this.#timer.unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** The socket emits `secureConnect` once the peer is authenticated. */
  connect(host: string, port: number): TLSSocket {
    return tlsClient(this.#credentials.pems, { host, port }).setNoDelay(true);
  }

  /** Returns a connection handler that detects TLS, and calls `open` with plain or authenticated TLS sockets. */
  receiver(open: (socket: Socket, isSecure: boolean) => void, handshakesMax: number) {
    const handshakes = new Handshakes(handshakesMax);
    let server: Server | undefined;
    let madeOf: Credentials | undefined;
    const secured = (): Server => {
      if (server !== undefined && madeOf === this.#credentials) return server;
      madeOf = this.#credentials;
      server = tlsServer(madeOf.pems);
      server.on("secureConnection", (socket) => {
        handshakes.end(socket);
        open(socket, true);
      });
      server.on("tlsClientError", (error, socket) => {
        this.failures.incoming(error, socket);
        socket.destroy();
      });
      return server;
    };
    return (socket: Socket): void => {
      handshakes.begin(socket);
      socket.once("data", (first: Buffer) => {
        socket.pause();
        socket.unshift(first);
        if (first[0] === HANDSHAKE_RECORD) {
          secured().emit("connection", socket);
          return;
        }
        handshakes.end(socket);
        open(socket, false);
        socket.resume();
      });
    };
  }

  trouble(memberUrls: readonly string[]): string | null {
    // The only member of a cluster needs no certificate to serve its clients.
    return (memberUrls.length > 0 ? this.#expired() : null) ?? this.failures.cutOff(memberUrls);
  }

  get expiresAtMs(): number {
    return expiryMs(firstToExpire(this.#credentials.chain));
  }

  get isReloadRefused(): boolean {
    return this.#refused !== null;
  }

  get failedHandshakes(): number {
    return this.failures.count;
  }

  /** Switches to the files on disk if they have changed and pass the checks of a start. Never rejects. */
  async reload(): Promise<void> {
    try {
      const pems = readPems(this.#config);
      const { cert, key, ca } = this.#credentials.pems;
      if (pems.cert !== cert || pems.key !== key || pems.ca !== ca) {
        this.#credentials = await checkCredentials(this.#config, pems, this.#env.clock.wallMs());
        this.reloads++;
        this.#logInUse();
      }
      this.#refused = null;
    } catch (error) {
      const reason = (error as Error).message;
      // Certificate and key are rarely replaced at the same instant, so keep the old ones and warn once.
      if (reason !== this.#refused) this.#env.logger.warn("peer-certificate-refused", { reason });
      this.#refused = reason;
    }
    this.#checkExpiry();
  }

  #expired(): string | null {
    return dateFault(firstToExpire(this.#credentials.chain), this.#env.clock.wallMs());
  }

  #logInUse(): void {
    const { logger } = this.#env;
    const { ambiguity } = this.#credentials;
    const expires = new Date(this.expiresAtMs).toISOString();
    logger.info("peer-certificate-in-use", { file: this.#config.certFile, expires });
    if (ambiguity !== null) logger.warn("peer-ca-ambiguous", { reason: ambiguity });
    this.#expiryLogged = null;
  }

  /** Logs once a day, and at once when the chain expires. */
  #checkExpiry(): void {
    const { clock, logger } = this.#env;
    const days = (this.expiresAtMs - clock.wallMs()) / DAY_MS;
    if (days > EXPIRY_WARNING_DAYS) return;
    const state = days < 0 ? "expired" : "expiring";
    if (state === this.#expiryLogged && clock.monotonicMs() - this.#expiryLoggedMs < DAY_MS) return;
    this.#expiryLogged = state;
    this.#expiryLoggedMs = clock.monotonicMs();
    const { file } = firstToExpire(this.#credentials.chain);
    if (days < 0) logger.error("peer-certificate-expired", { file, reason: this.#expired() ?? "" });
    else logger.warn("peer-certificate-expires", { file, days: Math.floor(days) });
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
