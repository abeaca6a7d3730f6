/**
 * Hedged requests (Dean and Barroso, "The Tail at Scale", 2013). docs/internals/client.md#hedging says which requests,
 * and when.
 */

import {
  type ClientError,
  type GyreError,
  isClientError,
  isRateLimited,
} from "../contract/errors.ts";
import type { EndpointState } from "../endpoints/endpoint-state.ts";
import { monitor } from "../endpoints/monitor.ts";
import type { Attempt, Outcome } from "../transport/attempt.ts";
import { type Link, type Outgoing, policyOf } from "../transport/request.ts";
import { TOKENS_MAX, TOKENS_PER_CALL } from "./retry-budget.ts";

/** Limits hedges to a tenth of the calls, so that a slow cluster does not get twice the load. */
export interface HedgeBudget {
  tokens: number;
}

/** Call once for each call that may be hedged. */
export function earnToken(budget: HedgeBudget): void {
  budget.tokens = Math.min(TOKENS_MAX, budget.tokens + TOKENS_PER_CALL);
}

/** One call, as its races see it. */
export interface HedgedCall {
  readonly request: Outgoing;
  leftMs(): number;
  startAttempt(endpoint: EndpointState, onSlow: (attempt: Attempt) => void): Attempt;
  /** Calls `start` if another server may be asked. Never rejects. `over` aborts when the race ends. */
  askNext(start: (endpoint: EndpointState) => void, over: AbortSignal): Promise<void>;
  /** Whether a server that has not failed is still untried. */
  hasHealthyLeft(): boolean;
  /** Whether an error holds whatever the open attempts do. */
  isFinalError(error: ClientError): boolean;
}

interface Runner {
  readonly endpoint: EndpointState;
  attempt?: Attempt;
  /** Set once the attempt is slow. */
  stopMonitor?: () => void;
}

/**
 * Settles with the first response or final error, or else with the error of the last attempt to end. Cancels the rest.
 *
 * A slow get is hedged at once, and a request that may wait for keys only if its node is suspect. A hedge costs a
 * token, unless it wins while the first server responds to nobody. Winning alone proves nothing, because an overloaded
 * node serves its newest requests first. A frozen node may hold any number of calls, so those that leave it pay
 * afterwards.
 */
export function race(
  link: Link,
  budget: HedgeBudget,
  first: EndpointState,
  call: HedgedCall,
): Promise<Outcome> {
  const { request } = call;
  const { responses } = first;
  const open = new Set<Runner>();
  let over: AbortController | undefined;
  let paid = 0;
  let owed = 0;
  const isFirstSilent = (): boolean => first.responses === responses;
  const end = (isServed: boolean): void => {
    budget.tokens += isServed && isFirstSilent() ? paid : -owed;
    over?.abort();
    for (const loser of open) cancel(loser, isServed);
    open.clear();
  };
  return new Promise((resolve, reject) => {
    const fail = (error: unknown): void => {
      reject(error);
      if (open.size > 0) end(false);
    };
    const startHedge = (isRescue?: boolean): boolean => {
      if (isRescue || request.urgent) owed++;
      else if (budget.tokens < 1) return false;
      else {
        budget.tokens--;
        paid++;
      }
      over ??= new AbortController();
      call.askNext(start, over.signal).catch(fail);
      return true;
    };
    const onOutcome = (outcome: Outcome): void => {
      if (!isClientError(outcome)) {
        resolve(open.size > 0 ? { ...outcome, isRepeat: true } : outcome);
        end(true);
      } else if (open.size === 0 || call.isFinalError(outcome)) {
        resolve(outcome);
        end((outcome as GyreError).status === 412);
      } else if (!(isRateLimited(outcome) || (outcome as GyreError).contended)) startHedge();
    };
    const start = (endpoint: EndpointState): void => {
      const runner: Runner = { endpoint };
      open.add(runner);
      runner.attempt = call.startAttempt(endpoint, () => {
        if (!open.has(runner) || runner.stopMonitor) return;
        const isHedged = (request.urgent || !policyOf(request).mayWaitForKeys) && startHedge();
        const onSuspect = (hasFailed: boolean): boolean =>
          isHedged || startHedge(hasFailed && isFirstSilent() && call.hasHealthyLeft());
        runner.stopMonitor = monitor(link, endpoint, request, call.leftMs(), onSuspect);
      });
      const onEnd = (outcome: Outcome): void => {
        runner.stopMonitor?.();
        if (open.delete(runner)) onOutcome(outcome);
      };
      runner.attempt.outcome.then(onEnd).catch(fail);
    };
    start(first);
  });
}

function cancel({ endpoint, attempt, stopMonitor }: Runner, hasLost: boolean): void {
  stopMonitor?.();
  if (attempt && hasLost && stopMonitor) endpoint.onLostRace(attempt);
  attempt?.cancel();
}

/** One attempt of a call that cannot be hedged. It still warns later calls of a node that is suspect. */
export function sendMonitored(
  link: Link,
  endpoint: EndpointState,
  call: HedgedCall,
): Promise<Outcome> {
  let isMonitored = false;
  const onSlow = (attempt: Attempt): void => {
    if (isMonitored) return;
    isMonitored = true;
    const onSuspect = (): boolean => endpoint.onSuspect(attempt);
    const stop = monitor(link, endpoint, call.request, Number.POSITIVE_INFINITY, onSuspect);
    attempt.outcome.then(stop, stop);
  };
  return call.startAttempt(endpoint, onSlow).outcome;
}
