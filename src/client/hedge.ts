/** Hedged requests (Dean and Barroso, "The Tail at Scale", 2013). Decision 63 says which requests, and why. */
import type { Hedge } from "./attempt.ts";
import type { Endpoints } from "./endpoints.ts";
import type { HttpResponse } from "./http.ts";
import { TOKENS_MAX, TOKENS_PER_REQUEST } from "./retry-budget.ts";

/**
 * Settles with the first response or verdict, or else with the error of the last attempt to end. Cancels the others.
 *
 * @param send makes one attempt.
 * @param askNext calls `start` if another server may be asked. Never rejects. `over` aborts when the race ends.
 * @param isVerdict says whether an error holds whatever the open attempts do.
 */
export type Race = (
  first: string,
  send: (endpoint: string, hedge: Hedge) => Promise<HttpResponse>,
  askNext: (start: (endpoint: string) => void, over: AbortSignal) => Promise<void>,
  isVerdict: (error: unknown) => boolean,
) => Promise<HttpResponse>;

/**
 * A hedge is wasted if the first server wins after all. Those are limited to a tenth of the races, so that a slow
 * cluster does not get twice the load. The others are free, like failover: a paused server may hold any number of
 * calls.
 */
export function createRace(endpoints: Endpoints): Race {
  let tokens = TOKENS_MAX;
  return (first, send, askNext, isVerdict) =>
    new Promise((resolve, reject) => {
      const open = new Set<Hedge>();
      const over = new AbortController();
      let hedges = 0;
      const end = (): void => {
        if (hedges) over.abort();
        for (const each of open) each.cancel?.();
      };
      const widen = (): void => {
        if (tokens < 1 || over.signal.aborted) return;
        hedges++;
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
            if (endpoint === first) tokens -= hedges;
            resolve(open.size ? { ...response, isRepeat: true } : response);
            end();
          },
          (error) => {
            open.delete(hedge);
            if (open.size && !isVerdict(error)) return widen();
            reject(error);
            end();
          },
        );
      };
      tokens = Math.min(TOKENS_MAX, tokens + TOKENS_PER_REQUEST);
      start(first);
    });
}
