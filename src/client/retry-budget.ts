/**
 * Limits retries to a tenth of the requests, because unlimited retries multiply the load on a struggling server.
 * Failover to another server is free. This is the token bucket of gRPC's retry throttling (gRFC A6).
 */
export const TOKENS_MAX = 10;
export const TOKENS_PER_REQUEST = 0.1;

export interface RetryBudget {
  /** Call once per request, not per attempt. */
  deposit(): void;
  /** Spends one retry of the request. False if the budget is empty. */
  withdraw(request: object): boolean;
}

export function createRetryBudget(): RetryBudget {
  let tokens = TOKENS_MAX;
  return {
    deposit: () => {
      tokens = Math.min(TOKENS_MAX, tokens + TOKENS_PER_REQUEST);
    },
    withdraw: () => {
      if (tokens < 1) return false;
      tokens -= 1;
      return true;
    },
  };
}
