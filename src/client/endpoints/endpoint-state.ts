/**
 * The one judge of an endpoint (docs/internals/client.md#a-slow-node-has-not-failed). Calls, watches and probes report
 * events, and read the result. All clients of a scope share it, so it holds no promise: a Worker's request must not
 * await another's.
 */

import {
  type ClientError,
  GyreConnectionError,
  GyreError,
  isClientError,
  isTimeout,
  lacksFiles,
  ownError,
} from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { TIMEOUT } from "../contract/wire.ts";
import type { Attempt } from "../transport/attempt.ts";
import { exchange } from "../transport/exchange.ts";
import { isDown, isUnhealthy, serverErrorOf } from "../transport/failures.ts";
import { type Link, type Outgoing, policyOf } from "../transport/request.ts";
import { sharedWith } from "../transport/scope.ts";
import { HEDGE_MS, slowAfterMs } from "../transport/timeouts.ts";
import { unsentReasonOf } from "../transport/unsent.ts";

/** A server that failed is tried last for this long. The time doubles with each failed trial. */
const COOL_DOWN_MS = 5_000;
const COOL_DOWN_MAX_MS = 40_000;

/** Of the probe for slow calls. Enough for a new TLS connection at a distance of 200 ms. */
export const PROBE_TIMEOUT_MS = 750;
/** The pause between two such probes. A node needs some time to notice that it is cut off. */
export const PROBE_INTERVAL_MS = 500;
/** A probe without a result by now has ended with the Worker's request that sent it. */
const PROBE_LOST_MS = 1_000;
/** A result holds until the next probe has had its time. */
const RESULT_LIFE_MS = 1_500;
/** A response shows for this long that its node works. */
const RESPONSE_LIFE_MS = 1_000;

/** A node serves this without a token, and to the origins that it allows. */
const PROBE = {
  method: "GET",
  target: "/readyz",
  repeatable: true,
  fresh: true,
  accept: [],
} as const;

/**
 * - `healthy`: its last word was a good one, or it was never asked.
 * - `avoided`: a node is there, but it is overloaded, cut off or silent.
 * - `down`: no node has responded. A write that cannot be repeated goes there only after a probe.
 */
export type Status = "healthy" | "avoided" | "down";

/** `unknown`: the node responds, but does not say that it reaches a majority. */
type ProbeResult = "passed" | "unknown" | "failed";

const states = sharedWith<EndpointState>("endpoints");

/** REQUIRES: `url` is a result of `parseEndpoint`. */
export function stateOf({ scope, world }: Link, url: string): EndpointState {
  return states(scope, url, () => new EndpointState(url, world.nowMs));
}

/** All times are on the monotonic clock of the clients. Only its own methods change its fields, except `machine`. */
export class EndpointState {
  readonly url: string;
  status: Status = "healthy";
  /** Counts failures, so that a waiting attempt can tell a new one from the one that it is the trial for. */
  failures = 0;
  /** When the cool-down ends. 0 while it is healthy. */
  avoidedUntilMs = 0;
  /** Responses to anything but a probe, and the time of the last one. */
  responses = 0;
  respondedMs = Number.NEGATIVE_INFINITY;
  /** Only for browsers: a response has shown the header Gyre-Timeout, and no request has failed since. */
  takesTimeout = false;
  /**
   * Set by routing: the address that this member shares with the others of its machine. A failure counts for that one
   * too. Otherwise each member of a dead machine would have to fail a call of its own.
   */
  machine: EndpointState | undefined;
  readonly #nowMs: () => number;
  #coolDownMs = 0;
  /** The last response that needed a majority. */
  #decidedMs = Number.NEGATIVE_INFINITY;
  /** When the open probe for slow calls was sent. */
  #probeSentMs: number | undefined;
  #probeResult: ProbeResult = "unknown";
  #probedMs = Number.NEGATIVE_INFINITY;

  constructor(url: string, nowMs: () => number) {
    this.url = url;
    this.#nowMs = nowMs;
  }

  /** Lower is better. If all have failed, one that responds comes first, and then one that has not failed for long. */
  rank(isSafeToRepeat: boolean): number {
    if (this.status === "healthy") return 0;
    if (isSafeToRepeat && this.avoidedUntilMs <= this.#nowMs()) return 0;
    return this.#coolDownMs + (this.status === "down" ? COOL_DOWN_MAX_MS : 0);
  }

  /** Undefined without a recent one. */
  get probeResult(): ProbeResult | undefined {
    return this.#nowMs() - this.#probedMs < RESULT_LIFE_MS ? this.#probeResult : undefined;
  }

  /** Whether something shows that the node can serve this request, however slowly. */
  isWorking(request: Outgoing): boolean {
    const { probeResult } = this;
    if (probeResult === "passed" || probeResult === "failed") return probeResult === "passed";
    // A node that is cut off still serves what needs no majority.
    const lastMs = policyOf(request).mayWaitForKeys ? this.#decidedMs : this.respondedMs;
    return this.#nowMs() - lastMs < RESPONSE_LIFE_MS;
  }

  /** An attempt begins. The first one after a cool-down is a trial, and other requests go elsewhere meanwhile. */
  onAttempt(): void {
    if (this.status !== "healthy") this.#coolDown(Math.min(COOL_DOWN_MAX_MS, this.#coolDownMs * 2));
  }

  /** An attempt has got a response. `error` is that of a status which is no success. */
  onResponse(attempt: Attempt, response: HttpResponse, error: GyreError | undefined): void {
    const { request } = attempt.plan;
    const { status, headers, hidesHeaders } = response;
    if (hidesHeaders || status === 503) this.takesTimeout = headers.has(TIMEOUT);
    // Any other 5xx may be a proxy's, or report a missed quorum.
    if (status <= 500 || error?.contended || error?.code === "overloaded") {
      this.responses++;
      this.respondedMs = this.#nowMs();
      const needsMajority = policyOf(request).mayWaitForKeys && request.kind !== "firstChange";
      if (needsMajority && (status < 300 || status === 412)) this.#decidedMs = this.respondedMs;
    }
    if (!(error && this.#hasOnlyRunOutOfTime(attempt, error))) this.#judge(error);
  }

  /** An attempt has ended without a response. */
  onFailure(attempt: Attempt, error: ClientError): void {
    if (unsentReasonOf(error)) return;
    if (!(error instanceof GyreError)) this.takesTimeout = false;
    if (!this.#hasOnlyRunOutOfTime(attempt, error)) this.#judge(error);
  }

  /** A slow attempt is still open, and nothing shows that the node works. False if it is too early to say. */
  onSuspect({ sentMs }: Attempt): boolean {
    const isSilent = this.#nowMs() - sentMs >= HEDGE_MS;
    if (isSilent) this.#avoid();
    return isSilent;
  }

  /** A slow attempt is still open, and its hedge has been served. */
  onLostRace({ sentMs, plan }: Attempt): void {
    if (this.#nowMs() - sentMs < HEDGE_MS) return;
    if (this.isWorking(plan.request)) {
      // A node may pass probes while all else hangs. Its open commits stay, as they may only be waiting for keys.
      if (this.respondedMs <= sentMs) this.#avoid();
      return;
    }
    // Like a failed probe, this makes the other slow calls hedge too.
    this.#probeResult = "failed";
    this.#probedMs = this.#nowMs();
    this.#enter("down");
  }

  /** A watch has connected, or not. That only tells whether a node is there: one that cannot watch may serve calls. */
  onWatch(error: ClientError | undefined): void {
    if (error && isDown(error)) this.#judge(error);
    else if (!error && this.status === "down") this.#recover();
  }

  /** Routing has seen that the address reaches a node of the right cluster. */
  onConfirmed(): void {
    this.#recover();
  }

  /**
   * Asks whether the node is ready, without waiting for a connection of the queue. Resolves with the failure, if any,
   * and leaves the state alone. Rejects for an abort or an invalid header.
   */
  async probe(link: Link, leftMs: number, signal?: AbortSignal): Promise<ClientError | undefined> {
    const outcome = await exchange(link, this.url, { ...PROBE, signal }, leftMs);
    if (isClientError(outcome)) return outcome;
    if (majorityOf(outcome) !== "lost") return serverErrorOf(outcome);
    return ownError(503, this.url, { type: "/docs#not_ready", code: "not_ready" });
  }

  /** A probe whose result counts like that of a request. A Worker may end before the response. */
  probeInBackground(link: Link, leftMs: number): void {
    this.probe(link, leftMs).then(
      (failure) => this.#judge(failure),
      () => undefined,
    );
  }

  /** Starts the probe that all slow and stalled calls share, unless one is open or recent. True if it has. */
  probeIfDue(link: Link): boolean {
    const nowMs = this.#nowMs();
    const isDue =
      this.#probeSentMs === undefined
        ? nowMs - Math.max(this.#probedMs, this.#decidedMs) >= PROBE_INTERVAL_MS
        : nowMs - this.#probeSentMs >= PROBE_LOST_MS;
    if (isDue) void this.#probeForSlowCalls(link);
    return isDue;
  }

  async #probeForSlowCalls(link: Link): Promise<void> {
    const { responses } = this;
    this.#probeSentMs = this.#nowMs();
    // It rejects only for a header that cannot be sent, which the calls report.
    const outcome = await exchange(link, this.url, PROBE, PROBE_TIMEOUT_MS).catch(() => undefined);
    let result: ProbeResult = "unknown";
    if (outcome instanceof GyreConnectionError) {
      // A node that responds to other requests meanwhile is busy, and so is the probe's way to it.
      if (!lacksFiles(outcome)) result = this.responses === responses ? "failed" : "passed";
    } else if (outcome && !isClientError(outcome)) {
      if (outcome.status >= 500 || majorityOf(outcome) === "lost") result = "failed";
      else if (majorityOf(outcome) === "reached") result = "passed";
    }
    this.#probeResult = result;
    this.#probedMs = this.#nowMs();
    this.#probeSentMs = undefined;
    if (result === "failed") this.#avoid();
  }

  /** True if the attempt has timed out, here or on its node, and that says nothing about the node. */
  #hasOnlyRunOutOfTime({ sentMs, plan }: Attempt, error: ClientError): boolean {
    const tookMs = Math.max(0, this.#nowMs() - sentMs);
    // A node that knows that its peers are down says so at once.
    const isLateQuorum =
      (error as GyreError).code === "quorum_not_reached" &&
      tookMs >= slowAfterMs(plan.deadlineMs - sentMs);
    const isLate = isTimeout(error.cause) || isLateQuorum;
    return isLate && (tookMs < HEDGE_MS || this.isWorking(plan.request));
  }

  /** A refusal that concerns only the request shows that the server works. */
  #judge(error: ClientError | undefined): void {
    if (!(error && isUnhealthy(error)) || (error as GyreError).contended) this.#recover();
    // Without a file descriptor, the request has not left this process.
    else if (!lacksFiles(error)) this.#enter(isDown(error) ? "down" : "avoided");
  }

  /** For a sign that does not tell whether a node is there: one that was down stays so. */
  #avoid(): void {
    this.#enter(this.status === "down" ? "down" : "avoided");
  }

  #enter(status: "avoided" | "down"): void {
    this.#coolDown(this.#coolDownMs || COOL_DOWN_MS);
    this.status = status;
    this.failures++;
    // A machine's own address has no `machine`, but two tables of owners could disagree.
    if (this.machine && !this.machine.machine) this.machine.#enter(status);
  }

  /** A cool-down that is running keeps its end: when many requests fail together, only the first failure counts. */
  #coolDown(lengthMs: number): void {
    const nowMs = this.#nowMs();
    if (this.status !== "healthy" && nowMs < this.avoidedUntilMs) return;
    this.#coolDownMs = lengthMs;
    this.avoidedUntilMs = nowMs + lengthMs;
  }

  #recover(): void {
    this.status = "healthy";
    this.#coolDownMs = 0;
    this.avoidedUntilMs = 0;
  }
}

/** What the response to a probe says about the node's peers. Null if a proxy responds itself, or hides the header. */
function majorityOf({ headers }: HttpResponse): string | null {
  return headers.get("gyre-majority");
}
