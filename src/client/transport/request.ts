/**
 * Sends one request, with retries, failover and hedging where they are safe, within the timeout and the retry budget.
 */

import { checkCall } from "../contract/checks.ts";
import {
  type ClientError,
  failedToConnect,
  GyreError,
  isClientError,
  isFromGyre,
  isRateLimited,
  isTimeout,
  ownError,
  retryAfterMs,
} from "../contract/errors.ts";
import type { ClientWorld, HttpResponse } from "../contract/http.ts";
import { ISSUED } from "../contract/wire.ts";
import {
  type Attempt,
  exchange,
  HEDGE_MS,
  type Hedge,
  hidesRefusal,
  slowAfterMs,
} from "./attempt.ts";
import { createEndpoints, type Endpoints } from "./endpoints.ts";
import {
  errorOf,
  isLoad,
  isRetryable,
  mayBeExecuted,
  noteOutcome,
  serverErrorOf,
} from "./failures.ts";
import { type Health, sharedWith } from "./health.ts";
import { type Entrant, earnToken, type HedgeBudget, race, sendMonitored } from "./hedge.ts";
import { isWorking, livenessOf, noteResponse, takesTurns } from "./liveness.ts";
import { confirmUnreachable, probeAvoided, requireUp } from "./probe.ts";
import { type Allowance, createRetryBudget, TOKENS_MAX } from "./retry-budget.ts";
import { unlessAborted } from "./signals.ts";
import { unsentReasonOf } from "./unsent.ts";
import { canResend, type Outgoing, Upload } from "./upload.ts";

export interface Requester {
  /** @throws GyreError, GyreConnectionError or GyreHeaderError; an abort by `signal` rejects with its reason. */
  send(request: Outgoing): Promise<HttpResponse>;
}

/** Deadline and backoff for an operation that makes several requests. */
export interface Pacer {
  /** Starts the timeout. The result returns the remaining time in ms. */
  countdown(timeoutMs: number | undefined): () => number;
  /** Waits before the nth retry, with exponential backoff. */
  pause(attempt: number, signal: AbortSignal | undefined): Promise<void>;
}

/** Makes attempts within a bound on connections. */
export interface Sender {
  readonly send: typeof exchange;
  /** Whether an attempt would leave at once. */
  hasRoom(endpoint: string): boolean;
}

export interface RequesterOptions {
  readonly endpoints: readonly string[];
  readonly timeoutMs: number;
  /** Attempts after the first. */
  readonly retries: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly world: ClientWorld;
  /** Default: shared with nobody. */
  readonly health?: Health;
  /** Default: every attempt leaves at once. */
  readonly sender?: Sender | undefined;
  /** See `writeFailover` in ClientOptions. */
  readonly isStrict?: boolean;
  /** Routing substitutes the servers of one request, and the way to send to them. */
  readonly route?: (request: Outgoing, context: SendContext) => SendContext;
}

/** Base and cap of the backoff, with full jitter (Brooker, "Exponential Backoff And Jitter", 2015). */
const BACKOFF_BASE_MS = 50;
const BACKOFF_CAP_MS = 2_000;

/** How often a call looks for a free token. With the backoff, that takes about as long as the default timeout. */
const BORROW_ROUNDS_MAX = 14;

/** A refused call is sent again only with this much time left, or a quarter of its timeout if that is less. */
const ATTEMPT_MIN_MS = 1_000;

/** By the set of endpoints, so that the failures of one cluster do not spend the budget of another. */
const budgetsOf = sharedWith(() => ({
  retries: createRetryBudget(),
  hedges: { tokens: TOKENS_MAX },
}));

/** Coalescing substitutes its own `send`, which makes one attempt. */
export function createRequester(
  options: RequesterOptions,
  send: typeof exchange = options.sender?.send ?? exchange,
): Requester & Pacer {
  const { world, health = new Map() } = options;
  const endpoints = createEndpoints(options.endpoints, world.nowMs, health);
  const countdown = (timeoutMs: number | undefined): (() => number) => {
    const endMs = world.nowMs() + (timeoutMs ?? options.timeoutMs);
    return () => endMs - world.nowMs();
  };
  const { retries: budget, hedges } = budgetsOf(
    health,
    [...endpoints.order(true)].sort().join(" "),
  );
  const context = { ...options, health, endpoints, send, hedges };
  return {
    send: async (request) => {
      checkCall(request);
      const allowance = budget();
      try {
        const routed = options.route?.(request, context) ?? context;
        const sent = await new Call(request, routed, countdown(request.timeoutMs), allowance).run();
        allowance.close(true);
        return sent;
      } catch (error) {
        allowance.close(isClientError(error) && !isRetryable(error));
        throw error;
      }
    },
    countdown,
    pause: (attempt, signal) =>
      unlessAborted(world.sleep(backoffMs(world, attempt), signal), signal),
  };
}

export interface SendContext extends Omit<RequesterOptions, "endpoints"> {
  readonly endpoints: Endpoints;
  readonly send: typeof exchange;
  readonly health: Health;
  readonly hedges: HedgeBudget;
}

/** One call with all its attempts. */
class Call implements Entrant {
  readonly request: Outgoing;
  readonly leftMs: () => number;
  readonly #context: SendContext;
  readonly #allowance: Allowance;
  readonly #timeoutMs: number;
  /** The Retry-After of each server tried, in ms; least recently tried first. */
  readonly #tried = new Map<string, number>();
  #attempts = 0;
  /** How long the last failed attempt took. */
  #tookMs = 0;
  /** The error of an attempt that may have been executed. */
  #uncertain: ClientError | undefined;
  /** The server that has confirmed that the namespace is atomic. */
  #witness: string | undefined;

  constructor(request: Outgoing, context: SendContext, leftMs: () => number, allowance: Allowance) {
    this.request = request;
    this.leftMs = leftMs;
    this.#context = context;
    this.#allowance = allowance;
    this.#timeoutMs = request.timeoutMs ?? context.timeoutMs;
  }

  async run(): Promise<HttpResponse> {
    if (!isSafeToRepeat(this.request)) probeAvoided(this.#context);
    /** The server that has said when to come back. */
    let kept: string | undefined;
    for (;;) {
      try {
        return await this.#start(kept ?? this.#untried()[0] ?? this.#leastBusy()[0]);
      } catch (error) {
        if (this.isVerdict(error)) throw error;
        kept = await this.#prepareRetry(error as ClientError);
      }
    }
  }

  /** Only an atomic key's 412 speaks for all attempts, because the key keeps a receipt of each outcome. */
  isVerdict(error: unknown): boolean {
    return !isClientError(error) || (!!this.#witness && (error as GyreError).status === 412);
  }

  async send(endpoint: string, hedge?: Hedge): Promise<HttpResponse> {
    const { request, leftMs } = this;
    const context = this.#context;
    this.#attempts++;
    this.#tried.set(endpoint, 0);
    const node = livenessOf(context.health, endpoint);
    const departure = hedge ?? { sentMs: context.world.nowMs() };
    const attempt = {
      endpoint,
      headers: context.headers,
      leftMs: leftMs(),
      othersLeft: this.#othersLeft(),
      hedge,
      departure,
      isRepeat: !!this.#uncertain,
      // Behind a load balancer the next node may be older. A browser reports its refusal like a lost response.
      takesTimeout: request.repeatable && node.takesTimeout,
    };
    try {
      const response = await attemptAt(context, request, attempt, leftMs);
      return this.#uncertain ? { ...response, isRepeat: true } : response;
    } catch (error) {
      if (!isClientError(error)) throw error;
      this.#tookMs = attempt.leftMs - leftMs();
      if (!(error instanceof GyreError)) node.takesTimeout = false;
      const openMs = Math.max(0, context.world.nowMs() - departure.sentMs);
      const sent = { endpoint, leftMs: leftMs() + openMs };
      if (!hedge?.isExcused && isEvidence(context, request, sent, error, openMs))
        noteOutcome(context.endpoints, endpoint, error);
      this.#tried.delete(endpoint);
      this.#tried.set(endpoint, retryAfterMs(error));
      if (request.method !== "GET" && !request.isGet && mayBeExecuted(error))
        this.#uncertain = asIndeterminate(error);
      throw error;
    }
  }

  async askNext(start: (endpoint: string) => void, over: AbortSignal): Promise<void> {
    const { confirmAtomic } = this.request;
    const tried = this.#tried;
    if (this.#othersLeft() < 1) return;
    // A write goes only to a server that has just responded. One that is paused would keep a copy for later.
    const endpoint = confirmAtomic
      ? await confirmAtomic(this.leftMs(), over, [...tried.keys()])
      : this.#untried()[0];
    if (!endpoint || over.aborted || this.#othersLeft() < 1 || tried.has(endpoint)) return;
    if (confirmAtomic) this.#witness = endpoint;
    start(endpoint);
  }

  hasHealthyLeft(): boolean {
    return this.#untried().some((endpoint) => !this.#context.health.has(endpoint));
  }

  #start(endpoint: string): Promise<HttpResponse> {
    const { isGet, confirmAtomic, body } = this.request;
    const context = this.#context;
    // A stream is slow by nature.
    if (body instanceof Upload || context.endpoints.order(true).length < 2)
      return this.send(endpoint);
    if (!(isGet || confirmAtomic) || this.#othersLeft() < 2)
      return sendMonitored(context, endpoint, this);
    if (this.#attempts === 0) earnToken(context.hedges);
    return race(context, context.hedges, endpoint, this);
  }

  /** Waits until the next attempt may start. Returns its server, if it must be the same. @throws the call's error. */
  async #prepareRetry(error: ClientError): Promise<string | undefined> {
    const { request, leftMs } = this;
    const { world, retries } = this.#context;
    const allowance = this.#allowance;
    // A later refusal does not undo an earlier attempt: the caller must learn that the write may have happened.
    if (!isRetryable(error)) throw this.#uncertain ? asIndeterminate(error) : error;
    const { contended } = error as GyreError;
    const final =
      contended && this.#uncertain ? asIndeterminate(error) : (this.#uncertain ?? error);
    if (unsentReasonOf(error) === "late") throw final;
    // Only the timeout ends the wait for a rate limit: the server sets the pace, and refusing costs it little.
    const kept = retries && isRateLimited(error) ? error.endpoint : undefined;
    if (kept) this.#attempts--;
    // After contention, every node would send the request to the end of the same queue.
    const isFailover = !kept && !contended && this.#othersLeft() > 0;
    // Leaving a server that is down adds no load.
    const isFree = request.urgent || kept || (isFailover && !isLoad(error));
    if (this.#attempts > retries || !canResend(request) || (!isFree && allowance.isSpent()))
      throw final;
    const neededMs = this.#neededMs(error);
    const spareMs = (): number => leftMs() - neededMs;
    if (spareMs() <= 0 || !(await this.#mayRepeat(error, isFailover))) throw final;
    // Retry-After plus up to half as much, so that refused calls do not return together.
    const askedMs = kept ? retryAfterMs(error) : this.#leastBusy()[1];
    const jitterMs = (world.chance() * Math.min(askedMs, spareMs() - askedMs)) / 2;
    const pauseMs = isFailover
      ? 0
      : Math.max(backoffMs(world, this.#attempts - 1), askedMs + Math.max(0, jitterMs));
    if (!(await awaitTurn(world, request, pauseMs, spareMs, !isFree && allowance))) throw final;
    return contended ? error.endpoint : kept;
  }

  /** The time that the next attempt needs. With less, its timeout would replace a node's response with silence. */
  #neededMs(error: ClientError): number {
    const { request } = this;
    if (request.urgent || !(error instanceof GyreError && isFromGyre(error.problem))) return 0;
    // A node up to 0.6.0 ignores the client's timeout, and may be as slow again. But that does not hold for the next
    // node if this one has lost its peers, which a request that takes turns has found out by a hedge.
    const mayBeAsSlow =
      !livenessOf(this.#context.health, error.endpoint).takesTimeout &&
      (error.code !== "quorum_not_reached" ||
        error.contended ||
        (takesTurns(request) && !this.#uncertain));
    return Math.max(Math.min(ATTEMPT_MIN_MS, this.#timeoutMs / 4), mayBeAsSlow ? this.#tookMs : 0);
  }

  async #mayRepeat(error: ClientError, isFailover: boolean): Promise<boolean> {
    const { request, leftMs } = this;
    const { confirmAtomic, signal } = request;
    let { repeatable } = request;
    if (confirmAtomic && this.#uncertain) {
      this.#witness ??= await confirmAtomic(leftMs(), signal, [...this.#tried.keys()]);
      if (signal?.aborted) throw signal.reason;
      // The caller's own idempotency key allows a repeat in a plain namespace too.
      repeatable = !!(this.#witness ?? request.headers?.[ISSUED]);
    }
    return (
      mayRetry(repeatable, error) ||
      (isFailover && (await mayMoveOn(this.#context, request, error, leftMs())))
    );
  }

  #untried(): string[] {
    const { avoided } = this.request;
    const all = this.#context.endpoints
      .order(isSafeToRepeat(this.request))
      .filter((each) => !this.#tried.has(each));
    return avoided ? all.sort((a, b) => +avoided.includes(a) - +avoided.includes(b)) : all;
  }

  #othersLeft(): number {
    const { endpoints, retries } = this.#context;
    let untried = 0;
    for (const each of endpoints.order(isSafeToRepeat(this.request)))
      if (!this.#tried.has(each)) untried++;
    return Math.min(untried, retries - this.#attempts + 1);
  }

  #leastBusy(): readonly [string, number] {
    return leastBusyOf(this.#tried, this.#context.endpoints);
  }
}

/**
 * False if an attempt has only run out of time, here or on its node, and that says nothing about the node. Both times
 * count from its departure.
 */
function isEvidence(
  context: SendContext,
  request: Outgoing,
  { endpoint, leftMs }: Pick<Attempt, "endpoint" | "leftMs">,
  error: ClientError,
  tookMs: number,
): boolean {
  const isMissedQuorum = (error as GyreError).code === "quorum_not_reached";
  // A node that knows that its peers are down says so at once.
  const isLate = isTimeout(error.cause) || (isMissedQuorum && tookMs >= slowAfterMs(leftMs));
  return !isLate || (tookMs >= HEDGE_MS && !isWorking(context, endpoint, request));
}

/** A server that is down has asked for no pause, but one that has refused the request is the better bet. */
function leastBusyOf(tried: Map<string, number>, endpoints: Endpoints): readonly [string, number] {
  const up = [...tried].filter(([endpoint]) => !endpoints.isDown(endpoint));
  return (up.length > 0 ? up : [...tried]).reduce((a, b) => (b[1] < a[1] ? b : a));
}

/** An add may turn out to be one to a counter. */
export function isSafeToRepeat({ repeatable, mayBeCounter }: Outgoing): boolean {
  return repeatable && !mayBeCounter;
}

/** One attempt. @throws as `exchange` does, and GyreError for a status that the request does not accept. */
async function attemptAt(
  context: SendContext,
  request: Outgoing,
  attempt: Attempt,
  leftMs: () => number,
): Promise<HttpResponse> {
  const { world, endpoints } = context;
  const { endpoint } = attempt;
  refuseKeyAddress(endpoint);
  endpoints.attempted(endpoint);
  // With one endpoint there is no better place for the write, so a probe would only delay it.
  const mustProbe =
    !isSafeToRepeat(request) && endpoints.isDown(endpoint) && endpoints.order(true).length > 1;
  if (mustProbe) await requireUp(context, endpoint, leftMs(), request.signal);
  const response = await context.send(
    world,
    request,
    mustProbe ? { ...attempt, leftMs: leftMs() } : attempt,
  );
  noteResponse(context, request, response);
  if (!request.accept.includes(response.status)) throw errorOf(response);
  noteOutcome(endpoints, endpoint, serverErrorOf(response));
  return response;
}

/**
 * Workers and browsers report a refused connection like a lost response. If the node is unreachable now, it most likely
 * was a moment ago. Otherwise it has died with the write, which is then stored twice, as on Bun and Deno. That is
 * tolerable for puts and deletes, but not for an add, or for a raw request, whose meaning is unknown.
 */
async function mayMoveOn(
  context: SendContext,
  { subject, isChange, signal }: Outgoing,
  error: ClientError,
  leftMs: number,
): Promise<boolean> {
  if (context.isStrict || !subject || isChange || !hidesRefusal(error)) return false;
  return await confirmUnreachable(context, error, leftMs, signal);
}

/** Waits for `pauseMs`, and then for a token if an allowance is given. False if the call must give up instead. */
async function awaitTurn(
  world: ClientWorld,
  { urgent, signal }: Outgoing,
  pauseMs: number,
  leftMs: () => number,
  allowance: Allowance | false,
): Promise<boolean> {
  let delayMs = urgent ? Math.min(pauseMs, leftMs() / 4) : pauseMs;
  for (let round = 0; round < BORROW_ROUNDS_MAX && delayMs < leftMs(); round++) {
    if (delayMs > 0) await unlessAborted(world.sleep(delayMs, signal), signal);
    if (!allowance || allowance.borrow()) return true;
    if (allowance.isSpent()) break;
    delayMs = backoffMs(world, round);
  }
  return false;
}

function mayRetry(repeatable: boolean, error: ClientError): boolean {
  // Bun and Deno may have sent a write before they report a refused connection. They had then already decided to send
  // it again, so trying another server adds no risk.
  return repeatable || !mayBeExecuted(error) || failedToConnect(error);
}

function asIndeterminate(error: ClientError): ClientError {
  return error instanceof GyreError ? Object.assign(error, { indeterminate: true }) : error;
}

/** If the endpoint is the URL of a key, every request path would become part of that key. @throws GyreError */
function refuseKeyAddress(endpoint: string): void {
  if (`${endpoint}/`.includes("/v1/kv/"))
    throw ownError(404, endpoint, {
      code: "route_not_found",
      detail: `Cannot use the endpoint ${endpoint}: want the address without /v1/kv`,
    });
}

function backoffMs(world: ClientWorld, attempt: number): number {
  return world.chance() * Math.min(BACKOFF_CAP_MS, BACKOFF_BASE_MS * 2 ** attempt);
}
