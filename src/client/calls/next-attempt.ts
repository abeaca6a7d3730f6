/**
 * Decides what a call does after a failed attempt, and so whether a write can be sent twice. It is a pure function:
 * the call does the waiting and the asking. docs/internals/client.md has the same rules as a table.
 */

import {
  type ClientError,
  failedToConnect,
  GyreError,
  isFromGyre,
  isRateLimited,
  retryAfterMs,
} from "../contract/errors.ts";
import { ISSUED } from "../contract/wire.ts";
import { hidesRefusal } from "../transport/attempt.ts";
import { isLoad, isRetryable, mayBeExecuted } from "../transport/failures.ts";
import { canResend, type Outgoing, policyOf } from "../transport/request.ts";
import { unsentReasonOf } from "../transport/unsent.ts";

/** Base and cap of the backoff, with full jitter (Brooker, "Exponential Backoff And Jitter", 2015). */
const BACKOFF_BASE_MS = 50;
const BACKOFF_CAP_MS = 2_000;

/** A refused call is sent again only with this much time left, or a quarter of its timeout if that is less. */
const ATTEMPT_MIN_MS = 1_000;

export interface CallState {
  readonly request: Outgoing;
  readonly timeoutMs: number;
  readonly deadlineMs: number;
  readonly retries: number;
  /** See `writeFailover` in ClientOptions. */
  readonly isStrict: boolean;
  /** Those that count against `retries`: see `isCounted`. */
  readonly attempts: number;
  /** How many endpoints may still be tried for the first time. */
  readonly othersLeft: number;
  /** The shortest Retry-After of the endpoints tried. */
  readonly retryAfterMs: number;
  /** Some attempt, perhaps the failed one, may have been executed. */
  readonly isUncertain: boolean;
  readonly isBudgetSpent: boolean;
  /** A random number, 0 <= x < 1. */
  readonly chance: number;
  /** The answers to the questions below. Undefined until they were asked. */
  readonly isAtomic?: boolean | undefined;
  readonly isUnreachable?: boolean | undefined;
}

/** The next attempt starts after the pause, and by `startByMs` at the latest. */
export interface Retry {
  /**
   * `failOver` goes to the best endpoint at once. `retryHere` goes to the one that has just refused. `retry` goes
   * to the best one after the pause.
   */
  readonly action: "failOver" | "retryHere" | "retry";
  readonly pauseMs: number;
  readonly startByMs: number;
  /** It needs a token of the retry budget. */
  readonly costsToken: boolean;
}

/** After a question, the call asks again with the answer in its state. */
type Question = { readonly action: "askIfAtomic" | "askIfUnreachable" };

export type NextAttempt = Retry | Question | { readonly action: "fail" };

const FAIL = { action: "fail" } as const;

export function nextAttempt(state: CallState, error: ClientError, nowMs: number): NextAttempt {
  const { request, retries } = state;
  if (!isRetryable(error) || unsentReasonOf(error) === "late") return FAIL;
  if (state.attempts > retries || !canResend(request)) return FAIL;

  // The limit holds on each node, and after contention every node would send the request to the end of the same queue.
  const isPaced = isRateLimited(error);
  const staysHere = isPaced || (error as GyreError).contended === true;
  const failsOver = unsentReasonOf(error) === "moved" || (!staysHere && state.othersLeft > 0);
  // Leaving a server that is down adds no load, and a rate limit sets its own pace.
  const costsToken = !(request.urgent || isPaced || (failsOver && !isLoad(error)));
  if (costsToken && state.isBudgetSpent) return FAIL;

  const startByMs = state.deadlineMs - neededMs(state, error);
  if (startByMs <= nowMs) return FAIL;
  const obstacle = obstacleToRepeat(state, error, failsOver);
  if (obstacle) return obstacle;
  if (failsOver) return { action: "failOver", pauseMs: 0, startByMs, costsToken };

  const askedMs = isPaced ? retryAfterMs(error) : state.retryAfterMs;
  const pauseMs = pauseMsOf(state, askedMs, startByMs - nowMs);
  if (nowMs + pauseMs >= startByMs) return FAIL;
  return { action: staysHere ? "retryHere" : "retry", pauseMs, startByMs, costsToken };
}

/**
 * Whether a failed attempt uses up one of `retries`. One that has left a queue unsent does not. Nor does a refusal for
 * a rate limit: the server sets the pace, refusing costs it little, and so only the timeout ends the wait. Nor does an
 * endpoint's first `other_cluster`: a call must get round all endpoints to find that they have changed to one cluster.
 */
export function isCounted(error: ClientError, retries: number, isFirstTry: boolean): boolean {
  if (unsentReasonOf(error) === "moved") return false;
  const isOtherCluster = isFirstTry && (error as GyreError).code === "other_cluster";
  return !(retries > 0 && (isRateLimited(error) || isOtherCluster));
}

/** Undefined if a second copy of the request does no harm. */
function obstacleToRepeat(
  state: CallState,
  error: ClientError,
  failsOver: boolean,
): Question | typeof FAIL | undefined {
  const { request, isAtomic, isUnreachable } = state;
  const { isDated, isSentOnce } = policyOf(request);
  let { repeatable } = request;
  if (isDated && state.isUncertain) {
    // Only an atomic key recognizes the copy, and the namespace may have been made anew.
    if (isAtomic === undefined) return { action: "askIfAtomic" };
    // The caller's own idempotency key allows a repeat in a plain namespace too.
    repeatable = isAtomic || request.headers?.[ISSUED] !== undefined;
  }
  if (repeatable || !mayBeExecuted(error)) return undefined;
  // Bun, Deno or a dispatcher that retries may have sent a write before they report a refused connection. They had then
  // already decided to send it again, so trying another server adds no risk.
  if (failedToConnect(error)) return undefined;
  // Workers and browsers report a refused connection like a lost response. If the node is unreachable now, it most
  // likely was a moment ago. Otherwise it has died with the write, which is then stored twice, as on Bun and Deno. That
  // is tolerable for puts and deletes, but not for an add, or for a raw request, whose meaning is unknown.
  const isTolerable = request.subject !== undefined && !isSentOnce && !state.isStrict;
  if (!(failsOver && isTolerable && hidesRefusal(error))) return FAIL;
  if (isUnreachable === undefined) return { action: "askIfUnreachable" };
  return isUnreachable ? undefined : FAIL;
}

/** The time that the next attempt needs. With less, its timeout would replace a node's response with silence. */
function neededMs(state: CallState, error: ClientError): number {
  const { request } = state;
  if (request.urgent || !(error instanceof GyreError && isFromGyre(error.problem))) return 0;
  return Math.min(ATTEMPT_MIN_MS, state.timeoutMs / 4);
}

/** Retry-After plus up to half as much, so that refused calls do not return together, or else the backoff. */
function pauseMsOf(state: CallState, askedMs: number, spareMs: number): number {
  const { chance } = state;
  const jitterMs = Math.max(0, (chance * Math.min(askedMs, spareMs - askedMs)) / 2);
  const pauseMs = Math.max(backoffMs(chance, state.attempts - 1), askedMs + jitterMs);
  return state.request.urgent ? Math.min(pauseMs, spareMs / 4) : pauseMs;
}

export function backoffMs(chance: number, attempt: number): number {
  return chance * Math.min(BACKOFF_CAP_MS, BACKOFF_BASE_MS * 2 ** attempt);
}
