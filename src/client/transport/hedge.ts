/** Hedged requests (Dean and Barroso, "The Tail at Scale", 2013). Decisions 63 and 109 say which requests, and when. */

import { type GyreError, isRateLimited } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { HEDGE_MS, type Hedge } from "./attempt.ts";
import { isWorking, livenessOf, monitor, noteFailure, takesTurns } from "./liveness.ts";
import type { Prober } from "./probe.ts";
import { TOKENS_MAX, TOKENS_PER_CALL } from "./retry-budget.ts";
import type { Outgoing } from "./upload.ts";

/** Limits hedges to a tenth of the calls, so that a slow cluster does not get twice the load. */
export interface HedgeBudget {
  tokens: number;
}

/** Call once for each call that may be hedged. */
export function earnToken(budget: HedgeBudget): void {
  budget.tokens = Math.min(TOKENS_MAX, budget.tokens + TOKENS_PER_CALL);
}

/** One call, as its races see it. */
export interface Entrant {
  readonly request: Outgoing;
  leftMs(): number;
  /** Makes one attempt. */
  send(endpoint: string, hedge: Hedge): Promise<HttpResponse>;
  /** Calls `start` if another server may be asked. Never rejects. `over` aborts when the race ends. */
  askNext(start: (endpoint: string) => void, over: AbortSignal): Promise<void>;
  /** Whether a server that has not failed is still untried. */
  hasHealthyLeft(): boolean;
  /** Whether an error holds whatever the open attempts do. */
  isVerdict(error: unknown): boolean;
}

interface OpenAttempt extends Hedge {
  readonly endpoint: string;
  /** Set once the attempt is slow. */
  stopMonitor?: () => void;
}

/**
 * Settles with the first response or verdict, or else with the error of the last attempt to end. Cancels the others.
 *
 * A slow get is hedged at once, and a request that takes turns only if its node is suspect. A hedge costs a token,
 * unless it wins while the first server responds to nobody. Winning alone proves nothing, because an overloaded node
 * serves its newest requests first. A frozen node may hold any number of calls, so those that leave it pay afterwards.
 */
export function race(
  prober: Prober,
  budget: HedgeBudget,
  first: string,
  call: Entrant,
): Promise<HttpResponse> {
  const { request } = call;
  const firstNode = livenessOf(prober.health, first);
  const { responses } = firstNode;
  const open = new Set<OpenAttempt>();
  let over: AbortController | undefined;
  let paid = 0;
  let owed = 0;
  const isFirstSilent = (): boolean => firstNode.responses === responses;
  return new Promise((resolve, reject) => {
    const end = (isServed: boolean): void => {
      budget.tokens += isServed && isFirstSilent() ? paid : -owed;
      over?.abort();
      for (const loser of open) {
        loser.stopMonitor?.();
        if (isServed) judgeLoser(prober, loser, request);
        else loser.isExcused = true;
        loser.cancel?.();
      }
      open.clear();
    };
    const widen = (isRescue?: boolean): boolean => {
      if (isRescue || request.urgent) owed++;
      else if (budget.tokens < 1) return false;
      else {
        budget.tokens--;
        paid++;
      }
      over ??= new AbortController();
      void call.askNext(start, over.signal);
      return true;
    };
    const start = (endpoint: string): void => {
      const onSlow = (): void => {
        if (!open.has(attempt) || attempt.stopMonitor) return;
        const isHedged = (request.urgent || !takesTurns(request)) && widen();
        const onSuspect = (hasFailed: boolean): boolean =>
          isHedged || widen(hasFailed && isFirstSilent() && call.hasHealthyLeft());
        attempt.stopMonitor = monitor(prober, endpoint, request, call.leftMs(), onSuspect);
      };
      const attempt: OpenAttempt = { endpoint, sentMs: prober.world.nowMs(), onSlow };
      open.add(attempt);
      call.send(endpoint, attempt).then(
        (response) => {
          attempt.stopMonitor?.();
          if (!open.delete(attempt)) return;
          resolve(open.size ? { ...response, isRepeat: true } : response);
          end(true);
        },
        (error?: GyreError) => {
          attempt.stopMonitor?.();
          if (!open.delete(attempt)) return;
          if (!open.size || call.isVerdict(error)) {
            reject(error);
            end(error?.status === 412);
          } else if (!(isRateLimited(error) || error?.contended)) widen();
        },
      );
    };
    start(first);
  });
}

/** Records what a lost race says about the node of the attempt. */
function judgeLoser(prober: Prober, loser: OpenAttempt, request: Outgoing): void {
  const { endpoint, sentMs } = loser;
  const wasSilent = !!loser.stopMonitor && prober.world.nowMs() - sentMs >= HEDGE_MS;
  if (wasSilent && !isWorking(prober, endpoint, request)) {
    noteFailure(prober, endpoint);
    return;
  }
  loser.isExcused = true;
  // A node may pass probes while all else hangs. Its open commits stay, as they may only be waiting for keys.
  if (wasSilent && livenessOf(prober.health, endpoint).respondedMs <= sentMs)
    prober.endpoints.failed(endpoint);
}

/** One attempt of a call that cannot be hedged. It still warns later calls of a node that is suspect. */
export async function sendMonitored(
  prober: Prober,
  endpoint: string,
  call: Entrant,
): Promise<HttpResponse> {
  const { world, endpoints } = prober;
  const onSuspect = (): boolean => {
    const isSilent = world.nowMs() - hedge.sentMs >= HEDGE_MS;
    if (isSilent) endpoints.failed(endpoint);
    return isSilent;
  };
  let stop: (() => void) | undefined;
  const onSlow = (): void => {
    stop ??= monitor(prober, endpoint, call.request, Infinity, onSuspect);
  };
  const hedge: Hedge = { sentMs: world.nowMs(), onSlow };
  try {
    return await call.send(endpoint, hedge);
  } finally {
    stop?.();
  }
}
