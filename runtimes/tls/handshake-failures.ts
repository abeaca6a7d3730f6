/** Failed handshakes with peers: their log lines, their count, and whether they cut this node off. */
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { Env } from "../../src/env/env.ts";
import { usesAuto } from "./client-hello.ts";
import { verifyError } from "./handshake.ts";

/** A failure that no later attempt has confirmed for this long is forgotten: the node no longer calls that address. */
const FAILURE_LIFE_MS = 60_000;
/** Minimum interval between identical warnings. */
const LOG_AGAIN_MS = 60_000;
const LOGGED_MAX = 256;
const SAME_SECRET = "give all nodes the same --cluster-secret-file";

/** How far an outgoing TLS connection got. */
type Stage = "connecting" | "handshake" | "first-request" | "established";

export class HandshakeFailures {
  count = 0;
  readonly #env: Pick<Env, "clock" | "logger">;
  readonly #loggedMs = new Map<string, number>();
  /** The peers whose latest connection failed in a way that this node's files or secrets may have caused, by URL. */
  readonly #latest = new Map<string, { readonly reason: string; readonly atMs: number }>();
  #hasSucceeded = false;

  constructor(env: Pick<Env, "clock" | "logger">) {
    this.#env = env;
  }

  /**
   * Follows an outgoing connection. Call the result if the peer or the network ends it: it records the failure, and
   * returns the cause if that is TLS. `isDerived`: it uses the certificate of `--peer-tls auto`.
   */
  observe(url: string, socket: TLSSocket, isDerived: boolean): () => string | null {
    let stage: Stage = "connecting";
    socket.once("connect", () => {
      stage = "handshake";
    });
    socket.once("secureConnect", () => {
      stage = "first-request";
    });
    socket.once("data", () => {
      stage = "established";
      this.#hasSucceeded = true;
      this.#latest.delete(url);
    });
    return () => this.#outgoing(url, socket, stage, isDerived);
  }

  /** Warns about a request from a node that does not support TLS. */
  metPlain(address: string): void {
    if (this.#mayLog(address)) this.#env.logger.warn("peer-without-tls", { address });
  }

  /** Records a caller whose certificate is derived from a secret that this node does not have. */
  metOtherSecret(address: string, authority: string): void {
    this.#refused(address, `the caller has another cluster secret (${authority}): ${SAME_SECRET}`);
  }

  #outgoing(url: string, socket: TLSSocket, stage: Stage, isDerived: boolean): string | null {
    if (stage === "established") return null;
    this.#latest.delete(url);
    const refusal = verifyError(socket);
    if (refusal === null && stage === "connecting") return null;
    let reason: string;
    let mayBeOurs: boolean;
    if (refusal !== null && isDerived) {
      reason = usesAuto(socket)
        ? `the peer has another cluster secret: ${SAME_SECRET}`
        : "the peer has certificate files, but no --peer-tls auto. Until it has, this node needs --peer-cert, --peer-key and --peer-ca too";
      mayBeOurs = true;
    } else if (refusal !== null) {
      reason = `the peer's certificate ${refusal}`;
      mayBeOurs = String(socket.authorizationError) !== "CERT_HAS_EXPIRED";
    } else if (stage === "first-request") {
      // In TLS 1.3 the server checks the client's certificate after the client has finished, and sends no reason.
      const cause = isDerived
        ? "lacks this node's first cluster secret"
        : "refuses this node's certificate";
      reason = `the peer closed the connection right after the TLS handshake. Unless it has just stopped, it ${cause}: see peer-tls-refused in its log`;
      mayBeOurs = true;
    } else {
      reason =
        "the peer closed the connection during the TLS handshake. It may have just stopped. If it runs without TLS, this node needs --peer-allow-plain";
      // A port forwarder does the same while the peer behind it is down.
      mayBeOurs = !this.#hasSucceeded;
    }
    if (mayBeOurs) this.#latest.set(url, { reason, atMs: this.#env.clock.monotonicMs() });
    this.count++;
    if (this.#mayLog(`${url} ${reason}`)) this.#env.logger.warn("peer-tls-failed", { url, reason });
    return reason;
  }

  /** Records a failed handshake on the listener. */
  incoming(error: Error, socket: TLSSocket, isDerived: boolean): void {
    const refusal = verifyError(socket);
    // Port scans end here too. A peer that refuses our certificate logs that itself.
    if (refusal === null) {
      this.#env.logger.debug("peer-tls-refused", { reason: error.message });
      return;
    }
    // Node has already closed the TLS socket, and only the one that it wraps still knows the address.
    const address =
      socket.remoteAddress ?? (socket as { _parent?: Socket })._parent?.remoteAddress ?? "";
    const fault = isDerived ? "is not derived from a cluster secret of this node" : refusal;
    this.#refused(address, `the caller's certificate ${fault}`);
  }

  #refused(address: string, reason: string): void {
    this.count++;
    if (this.#mayLog(`${address} ${reason}`))
      this.#env.logger.warn("peer-tls-refused", { address, reason });
  }

  /**
   * The reason if TLS fails with all of the other members, so that one bad peer does not take its peers out of service.
   * A node without other members is cut off if TLS has only ever failed, with the addresses of `--join`.
   */
  cutOff(memberUrls: readonly string[]): string | null {
    const oldestMs = this.#env.clock.monotonicMs() - FAILURE_LIFE_MS;
    for (const [url, { atMs }] of this.#latest) if (atMs < oldestMs) this.#latest.delete(url);
    const urls =
      memberUrls.length > 0 || this.#hasSucceeded ? memberUrls : [...this.#latest.keys()];
    const [first] = urls;
    if (first === undefined || !urls.every((url) => this.#latest.has(url))) return null;
    return `TLS fails with every peer. ${first}: ${this.#latest.get(first)?.reason}`;
  }

  #mayLog(name: string): boolean {
    const nowMs = this.#env.clock.monotonicMs();
    if (nowMs - (this.#loggedMs.get(name) ?? Number.NEGATIVE_INFINITY) < LOG_AGAIN_MS) return false;
    if (this.#loggedMs.size >= LOGGED_MAX) this.#loggedMs.clear();
    this.#loggedMs.set(name, nowMs);
    return true;
  }
}
