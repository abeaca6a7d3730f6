import { utf8Decode } from "../../../core/base/bytes.ts";
import type { NodeId } from "../../../core/base/ids.ts";
import { PEER_SESSION_LIFE_MS } from "../../../core/base/limits.ts";
import type { DeadlineEnv } from "../../../env/env.ts";
import { type ConnectionUse, type PeerResponse, TransportError } from "../../../env/transport.ts";
import { LogLimiter } from "../auth/log-limiter.ts";
import { EXPIRED_STATUS, HELLO_PATH, MESSAGES_PATH } from "../auth/peer-auth.ts";
import {
  type CallerIdentity,
  type CallerSession,
  makeHello,
  readHelloResponse,
} from "../auth/peer-sessions.ts";
import { FRAME_BODY_BYTES_MAX } from "../wire/frames.ts";
import { PeerError } from "../wire/peer-channel.ts";
import type { CallerStream, FramedRequest } from "./caller-stream.ts";
import { asPeerError, expired } from "./peer-message.ts";
import type { PeerStats } from "./peer-stats.ts";
import { type Outcome, Resender, resendAfterMs, type SendCopy, StreamLoss } from "./resender.ts";
import { StreamKeeper } from "./stream-keeper.ts";

/** A hello is served from memory, so a longer silence means a dead or blocked peer. */
export const HELLO_TIMEOUT_MS = 3_000;
/** A single request may just be lost. */
const CALLS_FOR_SILENCE = 2;
/** Every message waits for a hello, which is never resent, so it must not draw a dead connection. */
const NEW_CONNECTION: ConnectionUse = { deadForMs: Number.POSITIVE_INFINITY };
const EMPTY = new Uint8Array(0);

export interface PeerCallerOptions {
  readonly env: DeadlineEnv;
  readonly identity: CallerIdentity;
  readonly stats: PeerStats;
  /** Null for an address whose node id is not known yet. */
  readonly target: NodeId | null;
  readonly addressOf: () => string | undefined;
  /** Called when a session opens, which usually means that the peer restarted. */
  readonly onSession?: () => void;
  /** Called when the peer has lost the session, or rejects its messages as too old. */
  readonly onSessionLost: () => void;
  /**
   * The first-contact check for a new peer or address. Until it resolves, only probes are sent. @throws PeerError; the
   * check is then repeated for the next message
   */
  readonly checkFirstContact?: (peer: NodeId, url: string) => Promise<void>;
  /** The server at `url` is not a peer, or does not accept this node as one. */
  readonly onRejected?: (url: string, reason: string) => void;
}

export interface Repeatable extends Outcome {
  /** The present monotonic time. */
  readonly sentMs: number;
  /** How long such a request takes. */
  readonly medianMs: number;
  readonly mayStream?: true | undefined;
}

/** Sends authenticated requests to one peer. Holds the session, and renews it when the peer has lost it. */
export class PeerCaller {
  /** When the last response arrived. */
  heardMs = Number.NEGATIVE_INFINITY;
  /** The requests that have got no response. Unlike `silentForMs`, the responses to other requests do not reset it. */
  lostRequests = 0;
  readonly resender: Resender;
  readonly #options: PeerCallerOptions;
  readonly #logLimiter: LogLimiter;
  #session: CallerSession | undefined;
  /** Of the session. Undefined if the transport has no streams. */
  #streams: StreamKeeper | undefined;
  #isClosed = false;
  #opening: Promise<void> | undefined;
  #greeting: Promise<void> | undefined;
  /** Set if the previous hello failed for lack of an address. */
  #dnsFailure: PeerError | null = null;
  /** The session's peer and address. At another address, another process may have the same id. */
  #reached = "";
  #url = "";
  #checked = "";
  #isChecked: boolean;
  /** Failed requests since the last response, and when the first of them was sent. */
  #unanswered = 0;
  #unansweredSinceMs = 0;
  /** When the newest request that got a response was sent. The failure of an older one may be its connection's. */
  #answeredSentMs = Number.NEGATIVE_INFINITY;
  #leastRoundTripMs = Number.POSITIVE_INFINITY;

  constructor(options: PeerCallerOptions) {
    this.#options = options;
    this.resender = new Resender(options.env.clock, () => options.stats.resent++);
    this.#logLimiter = new LogLimiter(options.env.clock);
    this.#isChecked = options.checkFirstContact === undefined;
  }

  /** Messages can be sent. */
  get hasSession(): boolean {
    return this.#isChecked && this.isOpen;
  }

  /** Probes can be sent. */
  get isOpen(): boolean {
    return this.#validSession() !== undefined;
  }

  /** How long requests have been failing in a row; 0 if fewer than two failed since the last response. */
  silentForMs(): number {
    if (this.#unanswered < CALLS_FOR_SILENCE) return 0;
    return this.#options.env.clock.monotonicMs() - this.#unansweredSinceMs;
  }

  /** The fastest response of this session, which shows the distance without any queueing. 0 before the first. */
  get distanceMs(): number {
    return Number.isFinite(this.#leastRoundTripMs) ? this.#leastRoundTripMs : 0;
  }

  /** Call when the peer has restarted. */
  forgetSilence(): void {
    this.#unanswered = 0;
  }

  /** Call for a response that could not have travelled on a stream, in a queue that uses one. */
  noteLargeResponse(nowMs: number): void {
    this.#streams?.noteLargeResponse(nowMs);
  }

  /** Cancels the timers. Requests in flight are abandoned. */
  close(): void {
    this.#isClosed = true;
    this.resender.close();
    this.#dropStreams();
  }

  #dropSession(): void {
    this.#session = undefined;
    this.#dropStreams();
  }

  #dropStreams(): void {
    this.#streams?.drain();
    this.#streams = undefined;
  }

  #validSession(): CallerSession | undefined {
    const session = this.#session;
    if (session === undefined) return undefined;
    const ageMs = this.#options.identity.clock.monotonicMs() - session.openedMs;
    if (ageMs > PEER_SESSION_LIFE_MS) this.#dropSession();
    return this.#session;
  }

  /** Opens a session if there is none. Concurrent callers share one hello. @throws PeerError: no message was sent. */
  greet(): Promise<void> {
    if (this.hasSession) return Promise.resolve();
    if (this.#options.checkFirstContact === undefined) return this.#open();
    this.#greeting ??= this.#openAndCheck();
    return this.#greeting;
  }

  #open(): Promise<void> {
    if (this.isOpen) return Promise.resolve();
    this.#opening ??= this.#openNew();
    return this.#opening;
  }

  // Not Promise.finally: it takes an extra job on some runtimes, and a simulator seed must replay on all.
  async #openNew(): Promise<void> {
    try {
      await this.#hello();
      this.#dnsFailure = null;
    } catch (error) {
      this.#dnsFailure = error instanceof PeerError && error.code === "dns" ? error : null;
      throw error;
    } finally {
      this.#opening = undefined;
    }
  }

  async #openAndCheck(): Promise<void> {
    try {
      await this.#open();
      await this.#check();
    } catch (error) {
      // The check's probe may have arrived, but none of the messages that wait for it was sent.
      throw error instanceof PeerError && error.outcome === "timeout" ? notSent(error) : error;
    } finally {
      this.#greeting = undefined;
    }
  }

  async #check(): Promise<void> {
    const session = this.#session;
    if (session === undefined) throw expired();
    const reached = this.#reached;
    if (!this.#isChecked) await this.#options.checkFirstContact?.(session.peer, this.#url);
    this.#checked = reached;
    // A session may have been opened elsewhere meanwhile.
    this.#isChecked = this.#reached === reached;
  }

  /** `greet` with a timeout: the hello is shared, and may outlast the deadline of one waiting message. */
  greetWithin(timeoutMs: number, isProbe = false): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#options.env.clock.after(timeoutMs, () => {
        this.#options.stats.expired++;
        // While a lookup hangs, most messages give up before their hello does, and would never learn the cause.
        reject(this.#dnsFailure ?? expired());
      });
      (isProbe ? this.#open() : this.greet()).then(
        () => {
          timer.cancel();
          resolve();
        },
        (error: unknown) => {
          timer.cancel();
          reject(asPeerError(error));
        },
      );
    });
  }

  /** Like `call`, for repeatable messages. An overdue request is sent once more. */
  callRepeatable(body: Uint8Array, beganMs: number, timeoutMs: number, request: Repeatable): void {
    const { env, addressOf } = this.#options;
    const { sentMs, medianMs, mayStream } = request;
    const deadlineMs = sentMs + timeoutMs;
    const fits = mayStream === true && body.length <= FRAME_BODY_BYTES_MAX;
    const send: SendCopy = (use) => {
      // The stream may be dead too. All its requests are then older than this resent one, and are resent if it gets the
      // first response.
      if (use.deadForMs !== undefined) this.#streams?.drain();
      const isFramed = fits && use.onHeard !== undefined && this.hasSession;
      const stream = isFramed ? this.#streams?.take(addressOf(), this.distanceMs, sentMs) : null;
      if (stream) return this.#callInFrame(stream, body, beganMs, sentMs, deadlineMs);
      const response = this.call(body, beganMs, deadlineMs - env.clock.monotonicMs(), false, use);
      if (isFramed) this.#streams?.timeHttp(sentMs, response);
      return response;
    };
    this.resender.race(sentMs, resendAfterMs(medianMs, body.length), send, request);
  }

  /** REQUIRES: `stream` belongs to the present session. @throws PeerError `timeout` */
  #callInFrame(
    stream: CallerStream,
    body: Uint8Array,
    beganMs: number,
    sentMs: number,
    deadlineMs: number,
  ): Promise<PeerResponse> {
    const { env, stats } = this.#options;
    const session = this.#session as CallerSession;
    stats.requests++;
    stats.framed++;
    stats.bytesSent += body.length;
    return new Promise((resolve, reject) => {
      const settle: FramedRequest["settle"] = (outcome, nowMs) => {
        if (typeof outcome !== "string") {
          this.#noteResponse(outcome, sentMs, nowMs);
          if (outcome.status === EXPIRED_STATUS) this.#loseSession(session);
          resolve(outcome);
        } else if (outcome === "timeout" || this.#isClosed) {
          this.#noteFailure(sentMs);
          reject(new PeerError("timeout", "timeout", "The peer did not respond in time"));
        } else {
          if (outcome === "too-large") this.noteLargeResponse(nowMs);
          reject(new StreamLoss(outcome));
        }
      };
      const ageMs = env.clock.monotonicMs() - beganMs;
      stream.send(body, session.beganMs(ageMs), { sentMs, deadlineMs, settle });
    });
  }

  #loseSession(session: CallerSession): void {
    if (this.#session === session) this.#dropSession();
    this.#options.onSessionLost();
  }

  /**
   * Sends a body of messages and returns the authenticated response. `beganMs` is the oldest one's monotonic start.
   * @throws PeerError `unreachable` if it was certainly not executed, `timeout` if it may have been.
   */
  async call(
    body: Uint8Array,
    beganMs: number,
    timeoutMs: number,
    isProbe = false,
    use?: ConnectionUse,
  ): Promise<PeerResponse> {
    const { clock } = this.#options.env;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    for (let attempt = 1; ; attempt++) {
      if (!(isProbe ? this.isOpen : this.hasSession)) {
        await this.greetWithin(deadlineMs - clock.monotonicMs(), isProbe);
      }
      const session = this.#session;
      const leftMs = deadlineMs - clock.monotonicMs();
      if (session === undefined || leftMs <= 0) throw expired();
      const request = session.sign(body, clock.monotonicMs() - beganMs);
      const response = await this.#transport(MESSAGES_PATH, request.auth, body, leftMs, use);
      if (clock.monotonicMs() > deadlineMs) {
        // Checked here too, because after a pause a process may see responses before its timers fire.
        throw new PeerError("timeout", "timeout", "The response arrived after the deadline");
      }
      const verdict = session.verify(request, response);
      if (verdict === "response" && response.status !== EXPIRED_STATUS) return response;
      this.#loseSession(session);
      if (verdict === "response") return response;
      if (verdict === "forged") throw this.#unauthenticated(response.status);
      this.#options.stats.rehellos++;
      if (attempt > 1) {
        throw new PeerError("unreachable", "rehello", "Cannot send: the peer lost two sessions");
      }
    }
  }

  async #hello(): Promise<void> {
    const { identity, target, addressOf, checkFirstContact, onSession, onRejected } = this.#options;
    const hello = makeHello(identity, target);
    const url = addressOf() ?? "";
    let response: PeerResponse;
    try {
      response = await this.#transport(
        HELLO_PATH,
        hello.auth,
        EMPTY,
        HELLO_TIMEOUT_MS,
        NEW_CONNECTION,
      );
    } catch (cause) {
      throw notSent(cause);
    }
    const session = readHelloResponse(identity, hello, response);
    if (response.dnsFailure !== undefined && (session === undefined || session === "wrong_node")) {
      // Whoever has inherited the address says nothing about the peer, its secret or its options.
      const reason = `${response.dnsFailure}, and its last address does not respond as this peer`;
      throw new PeerError("unreachable", "dns", `Cannot reach peer at ${url}: ${reason}`);
    }
    if (session === "wrong_node") {
      throw new PeerError(
        "unreachable",
        "wrong_node",
        "Cannot send: another node is at that address",
      );
    }
    if (session !== undefined) {
      this.#session = session;
      this.#url = url;
      this.#keepStreams(session, url);
      this.#reached = `${session.peer} ${url}`;
      this.#isChecked = checkFirstContact === undefined || this.#checked === this.#reached;
      onSession?.();
      return;
    }
    if (response.status === 401) {
      this.#logUnauthorized("peer-refuses-our-secret");
      onRejected?.(
        url,
        `${url} does not accept this node's cluster secret: give all nodes the same`,
      );
      throw new PeerError("refused", "unauthorized", "The peer does not accept our cluster secret");
    }
    const advice = optionAdvice(response);
    if (advice !== null) {
      onRejected?.(url, `${url}: ${advice}`);
      throw new PeerError("refused", "wrong_option", advice);
    }
    throw new PeerError(
      "unreachable",
      "unauthenticated_answer",
      `Cannot send: the hello got status ${response.status} without proof of the cluster secret`,
    );
  }

  #keepStreams(session: CallerSession, url: string): void {
    const { env, stats } = this.#options;
    if (env.transport.upgrade === undefined || this.#isClosed) return;
    const onForged = (): void => this.#noteForged();
    this.#streams = new StreamKeeper({ env, stats, session, url, onForged });
  }

  async #transport(
    path: string,
    auth: string,
    body: Uint8Array,
    timeoutMs: number,
    use: ConnectionUse | undefined,
  ): Promise<PeerResponse> {
    const { env, addressOf, stats } = this.#options;
    const url = addressOf();
    if (url === undefined || url === "") {
      throw new PeerError("unreachable", "no_address", "Cannot send: no address of the peer known");
    }
    stats.requests++;
    stats.bytesSent += body.length;
    const calledMs = env.clock.monotonicMs();
    try {
      const response = await env.transport.call({ url, path, auth, body, timeoutMs, use });
      if (path === HELLO_PATH) this.#leastRoundTripMs = Number.POSITIVE_INFINITY;
      this.#noteResponse(response, calledMs, env.clock.monotonicMs());
      return response;
    } catch (cause) {
      this.#noteFailure(calledMs);
      throw transportFailure(url, cause);
    }
  }

  #noteResponse(response: PeerResponse, calledMs: number, nowMs: number): void {
    this.#options.stats.bytesReceived += response.body.length;
    this.#unanswered = 0;
    if (calledMs > this.#answeredSentMs) this.#answeredSentMs = calledMs;
    this.heardMs = nowMs;
    this.#leastRoundTripMs = Math.min(this.#leastRoundTripMs, nowMs - calledMs);
  }

  #noteFailure(calledMs: number): void {
    this.#options.stats.failures++;
    this.lostRequests++;
    const isNews = calledMs >= this.#answeredSentMs;
    if (isNews && this.#unanswered++ === 0) this.#unansweredSinceMs = calledMs;
  }

  #noteForged(): void {
    this.#options.stats.unauthenticatedResponses++;
    this.#logUnauthorized("peer-answer-unauthenticated");
  }

  /** The next hello shows the cause: a changed secret, another server at the address, or tampering. */
  #unauthenticated(status: number): PeerError {
    this.#noteForged();
    return new PeerError(
      "timeout",
      "unauthenticated_answer",
      `Discarded a response with status ${status} without a valid MAC`,
    );
  }

  #logUnauthorized(event: string): void {
    const { env, target, addressOf } = this.#options;
    if (this.#logLimiter.allow(event)) {
      env.logger.warn(event, { peer: target ?? "", url: addressOf() ?? "" });
    }
  }
}

function transportFailure(url: string, cause: unknown): PeerError {
  const unsent = cause instanceof TransportError && !cause.sent;
  const outcome = unsent ? "unreachable" : "timeout";
  let code: string = outcome;
  if (cause instanceof TransportError && cause.isTls) code = "tls";
  if (cause instanceof TransportError && cause.isDns) code = "dns";
  return new PeerError(outcome, code, `Cannot reach peer at ${url}: ${String(cause)}`, {
    cause,
  });
}

/** However the hello failed, the message itself was not sent. */
function notSent(cause: unknown): PeerError {
  const { code, message } = asPeerError(cause);
  return new PeerError("unreachable", code, message, { cause });
}

/** Large enough for a problem response of the client API. */
const PROBLEM_BYTES_MAX = 4_096;
const PEER_PORT = /^Nodes speak to port \d{1,5} here/;

/** Advice if a hello response shows that this node is misconfigured; otherwise null. */
function optionAdvice({ status, body }: PeerResponse): string | null {
  // Upgrade Required (runtimes/peer-transport/peer-head.ts).
  if (status === 426) {
    return "This peer speaks TLS only: give this node --peer-tls auto, or --peer-cert, --peer-key and --peer-ca, as that peer has. To admit a node without TLS, first restart the others with --peer-allow-plain";
  }
  if (status !== 404 || body.length > PROBLEM_BYTES_MAX) return null;
  try {
    const { type, detail } = JSON.parse(utf8Decode(body)) as Partial<Record<string, unknown>>;
    if (typeof type !== "string" || !type.startsWith("/docs#")) return null;
    // The response is unauthenticated, so repeat nothing else from it.
    const port = PEER_PORT.exec(String(detail))?.[0] ?? "Nodes speak to another port";
    return `This is the address for clients (--listen). ${port} (--peer-listen, 7071 by default): use that one`;
  } catch {
    return null;
  }
}
