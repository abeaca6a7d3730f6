/**
 * Sends one request, with retries, failover and hedging where they are safe, within the timeout and the retry budget.
 */

import { checkCall } from "../contract/checks.ts";
import {
  type ClientError,
  failedToConnect,
  GyreError,
  isClientError,
  isRateLimited,
  ownError,
  retryAfterMs,
} from "../contract/errors.ts";
import type { ClientWorld, HttpResponse } from "../contract/http.ts";
import { ISSUED } from "../contract/wire.ts";
import { type Attempt, exchange, type Hedge, hidesRefusal } from "./attempt.ts";
import { createEndpoints, type Endpoints } from "./endpoints.ts";
import {
  errorOf,
  isLoad,
  isRetryable,
  mayBeExecuted,
  noteOutcome,
  serverErrorOf,
} from "./failures.ts";
import type { Health } from "./health.ts";
import { createRace, type Race } from "./hedge.ts";
import { confirmUnreachable, probeAvoided, requireUp } from "./probe.ts";
import { type Allowance, createRetryBudget } from "./retry-budget.ts";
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

/** Coalescing substitutes its own `send`, which makes one attempt. */
export function createRequester(
  options: RequesterOptions,
  send: typeof exchange = options.sender?.send ?? exchange,
): Requester & Pacer {
  const { world } = options;
  const endpoints = createEndpoints(options.endpoints, world.nowMs, options.health);
  const countdown = (timeoutMs: number | undefined): (() => number) => {
    const endMs = world.nowMs() + (timeoutMs ?? options.timeoutMs);
    return () => endMs - world.nowMs();
  };
  const context = { ...options, endpoints, send, race: createRace() };
  const budget = createRetryBudget();
  return {
    send: async (request) => {
      checkCall(request);
      const allowance = budget();
      try {
        const sent = await sendWithRetries(
          request,
          options.route?.(request, context) ?? context,
          countdown(request.timeoutMs),
          allowance,
        );
        allowance.close(true);
        return sent;
      } catch (error) {
        allowance.close(isClientError(error) && !isRetryable(error));
        throw error;
      }
    },
    countdown,
    pause: (attempt, signal) => unlessAborted(world.sleep(backoffMs(world, attempt)), signal),
  };
}

export interface SendContext extends Omit<RequesterOptions, "endpoints"> {
  readonly endpoints: Endpoints;
  readonly send: typeof exchange;
  readonly race: Race;
}

async function sendWithRetries(
  request: Outgoing,
  context: SendContext,
  leftMs: () => number,
  allowance: Allowance,
): Promise<HttpResponse> {
  const { world, endpoints, headers, retries } = context;
  const { confirmAtomic, signal, urgent } = request;
  /** The Retry-After of each server tried, in ms; least recently tried first. */
  const tried = new Map<string, number>();
  const leastBusy = (): readonly [string, number] => leastBusyOf(tried, endpoints);
  const untried = (): string[] =>
    endpoints.order(isSafeToRepeat(request)).filter((each) => !tried.has(each));
  let attempts = 0;
  /** The error of an attempt that may have been executed. */
  let uncertain: ClientError | undefined;
  /** The server that has confirmed that the namespace is atomic. */
  let witness: string | undefined;
  const othersLeft = (): number => Math.min(untried().length, retries - attempts + 1);
  // Only an atomic key's 412 speaks for all attempts, because the key keeps a receipt of each outcome.
  const isVerdict = (error: unknown): boolean =>
    !isClientError(error) || (!!witness && (error as GyreError).status === 412);
  const send = async (endpoint: string, hedge?: Hedge): Promise<HttpResponse> => {
    attempts++;
    tried.set(endpoint, 0);
    try {
      const attempt = { endpoint, headers, leftMs: leftMs(), othersLeft: othersLeft(), hedge };
      const response = await attemptAt(context, request, attempt, leftMs);
      return uncertain ? { ...response, isRepeat: true } : response;
    } catch (error) {
      if (!isClientError(error)) throw error;
      noteOutcome(endpoints, endpoint, error);
      tried.delete(endpoint);
      tried.set(endpoint, retryAfterMs(error));
      if (request.method !== "GET" && !request.isGet && mayBeExecuted(error))
        uncertain = asIndeterminate(error);
      throw error;
    }
  };
  const askNext = async (start: (endpoint: string) => void, over: AbortSignal): Promise<void> => {
    // A write goes only to a server that has just responded. One that is paused would keep a copy for later.
    const endpoint = confirmAtomic ? await confirmAtomic(leftMs(), over) : untried()[0];
    if (!endpoint || over.aborted || attempts > retries || tried.has(endpoint)) return;
    if (confirmAtomic) witness = endpoint;
    start(endpoint);
  };
  const mayHedge = (request.isGet || confirmAtomic) && !(request.body instanceof Upload);
  /** The server that has said when to come back. */
  let kept: string | undefined;
  if (!isSafeToRepeat(request)) probeAvoided(context);
  for (;;) {
    const endpoint: string = kept ?? untried()[0] ?? leastBusy()[0];
    kept = undefined;
    try {
      return await (mayHedge && othersLeft() > 1
        ? context.race(endpoints, endpoint, send, askNext, isVerdict, urgent)
        : send(endpoint, warningOf(request, endpoints, endpoint)));
    } catch (thrown) {
      if (isVerdict(thrown)) throw thrown;
      const error = thrown as ClientError;
      // A later refusal does not undo an earlier attempt: the caller must learn that the write may have happened.
      if (!isRetryable(error)) throw uncertain ? asIndeterminate(error) : error;
      const final = uncertain ?? error;
      if (unsentReasonOf(error) === "late") throw final;
      // Only the timeout ends the wait for a rate limit: the server sets the pace, and refusing costs it little.
      if (retries && isRateLimited(error)) {
        kept = error.endpoint;
        attempts--;
      }
      const isFailover = !kept && othersLeft() > 0;
      // Leaving a server that is down adds no load.
      const isFree = urgent || kept || (isFailover && !isLoad(error));
      if (attempts > retries || !canResend(request) || (!isFree && allowance.isSpent()))
        throw final;
      let { repeatable } = request;
      if (confirmAtomic && uncertain) {
        witness ??= await confirmAtomic(leftMs(), signal);
        if (signal?.aborted) throw signal.reason;
        // The caller's own idempotency key allows a repeat in a plain namespace too.
        repeatable = !!(witness ?? request.headers?.[ISSUED]);
      }
      if (
        !mayRetry(repeatable, error) &&
        !(isFailover && (await mayMoveOn(context, request, error, leftMs())))
      )
        throw final;
      // Retry-After plus up to half as much, so that refused calls do not return together.
      const askedMs = kept ? retryAfterMs(error) : leastBusy()[1];
      const jitterMs = (world.chance() * Math.min(askedMs, leftMs() - askedMs)) / 2;
      const pauseMs = isFailover ? 0 : Math.max(backoffMs(world, attempts - 1), askedMs + jitterMs);
      if (!(await awaitTurn(world, request, pauseMs, leftMs, !isFree && allowance))) throw final;
    }
  }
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

/** A call that cannot be hedged still warns later ones of a server that is slow. A stream is slow by nature. */
function warningOf({ body }: Outgoing, endpoints: Endpoints, endpoint: string): Hedge | undefined {
  const isUseless = body instanceof Upload || endpoints.order(true).length < 2;
  return isUseless ? undefined : { onSlow: () => endpoints.failed(endpoint) };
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
    if (delayMs > 0) await unlessAborted(world.sleep(delayMs), signal);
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
