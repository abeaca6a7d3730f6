/** Hedged requests (Dean and Barroso, "The Tail at Scale", 2013). Decision 63 says which requests, and why. */

import { type GyreError, isRateLimited } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import type { Hedge } from "./attempt.ts";
import type { Endpoints } from "./endpoints.ts";
import { TOKENS_MAX, TOKENS_PER_CALL } from "./retry-budget.ts";

/**
 * Settles with the first response or verdict, or else with the error of the last attempt to end. Cancels the others.
 *
 * @param send makes one attempt.
 * @param askNext calls `start` if another server may be asked. Never rejects. `over` aborts when the race ends.
 * @param isVerdict says whether an error holds whatever the open attempts do.
 * @param isUrgent hedges even if the budget is spent.
 */
export type Race = (
  endpoints: Endpoints,
  first: string,
  send: (endpoint: string, hedge: Hedge) => Promise<HttpResponse>,
  askNext: (start: (endpoint: string) => void, over: AbortSignal) => Promise<void>,
  isVerdict: (error: unknown) => boolean,
  isUrgent: boolean | undefined,
) => Promise<HttpResponse>;

/**
 * Hedges are limited to a tenth of the races, so that a slow cluster does not get twice the load. One is free only if
 * it wins while the first server responds to no other race: a paused server may hold any number of calls. Winning alone
 * proves nothing, because an overloaded node serves its newest requests first.
 */
export function createRace(): Race {
  let tokens = TOKENS_MAX;
  /** The attempt that each server has responded to last. */
  const heard = new Map<string, Hedge>();
  return (endpoints, first, send, askNext, isVerdict, isUrgent) =>
    new Promise((resolve, reject) => {
      const open = new Set<Hedge>();
      const over = new AbortController();
      const heardBefore = heard.get(first);
      const isAlive = (): boolean => heard.get(first) !== heardBefore;
      let isHedged = false;
      let unpaid = 0;
      const end = (hasFailed?: boolean): void => {
        if (hasFailed || isAlive()) tokens -= unpaid;
        unpaid = 0;
        if (isHedged) over.abort();
        for (const each of open) each.cancel?.();
      };
      const widen = (): void => {
        if ((tokens < 1 && !isUrgent) || over.signal.aborted) return;
        isHedged = true;
        if (isAlive()) tokens--;
        else unpaid++;
        void askNext(start, over.signal);
      };
      const start = (endpoint: string): void => {
        const hedge: Hedge = {
          onSlow: () => {
            endpoints.failed(endpoint);
            widen();
          },
        };
        open.add(hedge);
        send(endpoint, hedge).then(
          (response) => {
            open.delete(hedge);
            heard.set(endpoint, hedge);
            resolve(open.size ? { ...response, isRepeat: true } : response);
            end();
          },
          (error) => {
            open.delete(hedge);
            if (open.size && !isVerdict(error)) return isRateLimited(error) || widen();
            reject(error);
            end((error as GyreError | undefined)?.status !== 412);
          },
        );
      };
      tokens = Math.min(TOKENS_MAX, tokens + TOKENS_PER_CALL);
      start(first);
    });
}
