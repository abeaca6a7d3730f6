/**
 * Limits failed retries to a tenth of the calls, because unlimited retries multiply the load on a struggling cluster
 * (docs/internals/client.md#a-slow-node-has-not-failed). It is a token bucket, like gRPC's retry throttling (gRFC A6),
 * in which a retry only borrows its token.
 */
export const TOKENS_MAX = 10;
export const TOKENS_PER_CALL = 0.1;

/** One call's access to the budget. */
export interface Allowance {
  /** Ask after a failed attempt. True if no token is left and retries have been failing, counting that attempt. */
  isSpent(): boolean;
  /** Gives up the token of the failed attempt, if it had one. */
  forfeit(): void;
  /** False if no token is free. Unless the budget is spent, others may soon return theirs. */
  borrow(): boolean;
  /** Call once, at the end. A call that a server has served returns its token. */
  close(isServed: boolean): void;
}

/** The result is called once for each call. */
export function createRetryBudget(): () => Allowance {
  let tokens = TOKENS_MAX;
  let calls = 0;
  /** Whether the last retry to end has failed. */
  let isFailing = false;
  return () => {
    let hasToken = false;
    const settle = (isServed: boolean): void => {
      if (!hasToken) return;
      hasToken = false;
      isFailing = !isServed;
      if (isServed) tokens++;
    };
    // The bucket grows with the open calls, so a burst brings its own tokens, and quiet hours save up none.
    tokens = Math.min(TOKENS_MAX + calls++ * TOKENS_PER_CALL, tokens + TOKENS_PER_CALL);
    isFailing &&= tokens < TOKENS_MAX;
    return {
      isSpent: () => (isFailing || hasToken) && tokens < 1,
      forfeit: () => settle(false),
      borrow: () => {
        hasToken = tokens >= 1;
        if (hasToken) tokens--;
        return hasToken;
      },
      close: (isServed) => {
        calls--;
        settle(isServed);
      },
    };
  };
}
