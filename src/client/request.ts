/** Sends one request, with retries and failover where they are safe, within the timeout and the retry budget. */

import { exchange } from "./attempt.ts";
import { checkCall } from "./checks.ts";
import { createEndpoints, type Endpoints } from "./endpoints.ts";
import { failedToConnect, GyreConnectionError, GyreError } from "./errors.ts";
import type { ClientWorld, HttpResponse } from "./http.ts";
import { createRetryBudget, type RetryBudget } from "./retry-budget.ts";
import { unlessAborted } from "./signals.ts";
import { type Outgoing, Upload } from "./upload.ts";
import { fromUtf8 } from "./wire.ts";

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

export interface RequesterOptions {
  readonly endpoints: readonly string[];
  readonly timeoutMs: number;
  /** Attempts after the first. */
  readonly retries: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly world: ClientWorld;
}

/** Base and cap of the backoff, with full jitter (Brooker, "Exponential Backoff And Jitter", 2015). */
const BACKOFF_BASE_MS = 50;
const BACKOFF_CAP_MS = 2_000;

/** The request may succeed on another server, or later. */
const RETRYABLE_STATUSES: ReadonlySet<number> = new Set([408, 429, 502, 503, 504, 507]);

/** The server or its proxy is unhealthy, so other requests should avoid it too. */
const UNHEALTHY_STATUSES: ReadonlySet<number> = new Set([502, 503, 504]);

/** Coalescing substitutes its own `send`, which makes one attempt, and its own `budget`. */
export function createRequester(
  options: RequesterOptions,
  send: typeof exchange = exchange,
  budget: RetryBudget = createRetryBudget(),
): Requester & Pacer {
  const { world } = options;
  const endpoints = createEndpoints(options.endpoints, world.nowMs);
  const countdown = (timeoutMs: number | undefined): (() => number) => {
    const endMs = world.nowMs() + (timeoutMs ?? options.timeoutMs);
    return () => endMs - world.nowMs();
  };
  const context = { ...options, endpoints, budget, send };
  return {
    send: async (request) => {
      checkCall(request);
      return await sendWithRetries(request, context, countdown(request.timeoutMs));
    },
    countdown,
    pause: (attempt, signal) => unlessAborted(world.sleep(backoffMs(world, attempt)), signal),
  };
}

interface SendContext extends Omit<RequesterOptions, "endpoints"> {
  readonly endpoints: Endpoints;
  readonly budget: RetryBudget;
  readonly send: typeof exchange;
}

async function sendWithRetries(
  request: Outgoing,
  context: SendContext,
  leftMs: () => number,
): Promise<HttpResponse> {
  const { world, budget, endpoints, headers } = context;
  budget.deposit();
  /** The Retry-After of each server tried, in ms; least recently tried first. */
  const tried = new Map<string, number>();
  const leastBusy = (): readonly [string, number] =>
    [...tried].reduce((a, b) => (b[1] < a[1] ? b : a));
  /** The error of an attempt that may have been executed. */
  let uncertain: Retryable | undefined;
  let isConfirmed: boolean | undefined;
  for (let attempt = 0; ; attempt++) {
    const fresh = endpoints.order(request.repeatable).filter((each) => !tried.has(each));
    const endpoint = fresh[0] ?? leastBusy()[0];
    const othersLeft = Math.min(Math.max(0, fresh.length - 1), context.retries - attempt);
    try {
      refuseKeyAddress(endpoint);
      endpoints.attempted(endpoint);
      const response = await context.send(world, request, {
        endpoint,
        headers,
        leftMs: leftMs(),
        othersLeft,
      });
      if (!request.accept.includes(response.status)) throw errorOf(response);
      endpoints.succeeded(endpoint);
      return uncertain ? { ...response, isRepeat: true } : response;
    } catch (error) {
      noteFailure(endpoints, endpoint, error);
      // A later refusal does not undo an earlier attempt: the caller must learn that the write may have happened.
      // Only an atomic key's 412 speaks for all attempts, because the key keeps a receipt of each outcome.
      const isVerdict = isConfirmed && error instanceof GyreError && error.status === 412;
      if (!isRetryable(error)) throw uncertain && !isVerdict ? asIndeterminate(error) : error;
      if (request.method !== "GET" && mayBeExecuted(error)) uncertain = asIndeterminate(error);
      const final = uncertain ?? error;
      if (attempt >= context.retries || !mayRetry(request, error)) throw final;
      if (request.confirmRepeat && uncertain) {
        isConfirmed ||= await request.confirmRepeat(leftMs());
        if (request.signal?.aborted) throw request.signal.reason;
        if (!isConfirmed && !mayRetry({ ...request, repeatable: false }, error)) throw final;
      }
      // Failover costs neither backoff nor budget. Both only protect servers that were already tried.
      if (othersLeft === 0 && !budget.withdraw(request)) throw final;
      tried.delete(endpoint);
      const afterSeconds = error instanceof GyreError ? error.retryAfterSeconds : null;
      tried.set(endpoint, (afterSeconds ?? 0) * 1000);
      const pauseMs = othersLeft > 0 ? 0 : Math.max(backoffMs(world, attempt), leastBusy()[1]);
      if (pauseMs >= leftMs()) throw final;
      if (pauseMs > 0) await unlessAborted(world.sleep(pauseMs), request.signal);
    }
  }
}

function mayRetry({ repeatable, body }: Outgoing, error: Retryable): boolean {
  if (body instanceof Upload && !body.canReplay) return false;
  // Bun and Deno may have sent a write before they report a refused connection. They had then already decided to send
  // it again, so trying another server adds no risk.
  return repeatable || !mayBeExecuted(error) || failedToConnect(error);
}

function asIndeterminate<T>(error: T): T {
  return error instanceof GyreError ? Object.assign(error, { indeterminate: true }) : error;
}

/** If the endpoint is the URL of a key, every request path would become part of that key. @throws GyreError */
function refuseKeyAddress(endpoint: string): void {
  if (!`${endpoint}/`.includes("/v1/kv/")) return;
  const detail = `Cannot use the endpoint ${endpoint}: want the address without /v1/kv`;
  const headers = new Headers();
  throw new GyreError({ status: 404, headers, endpoint }, { code: "route_not_found", detail });
}

function noteFailure(endpoints: Endpoints, endpoint: string, error: unknown): void {
  if (error instanceof GyreConnectionError) endpoints.failed(endpoint);
  if (!(error instanceof GyreError)) return;
  if (UNHEALTHY_STATUSES.has(error.status)) endpoints.failed(endpoint);
  else endpoints.succeeded(endpoint);
}

type Retryable = GyreConnectionError | GyreError;

function isRetryable(error: unknown): error is Retryable {
  if (error instanceof GyreConnectionError) return true;
  return error instanceof GyreError && RETRYABLE_STATUSES.has(error.status);
}

function mayBeExecuted(error: Retryable): boolean {
  if (error instanceof GyreConnectionError) return error.maybeSent;
  // A proxy's 502 or 504 does not say whether the write went through. Gyre's problem document does.
  return error.indeterminate || error.code.startsWith("http_");
}

function backoffMs(world: ClientWorld, attempt: number): number {
  return world.chance() * Math.min(BACKOFF_CAP_MS, BACKOFF_BASE_MS * 2 ** attempt);
}

export function errorOf(response: HttpResponse): GyreError {
  let problem: Record<string, unknown> = {};
  try {
    const parsed: unknown = JSON.parse(fromUtf8(response.body));
    if (typeof parsed === "object" && parsed !== null) problem = parsed as Record<string, unknown>;
  } catch {
    // Not a problem document: the error carries only the status.
  }
  return new GyreError(response, problem);
}
