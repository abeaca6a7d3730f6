/** The pure checks of the workloads. Each returns its violations. */

/** `numbers`: the results of the acknowledged adds of 1. `uncertain`: how many others may have taken effect. */
export function judgeNumbers(
  numbers: readonly number[],
  uncertain: number,
  total: number,
): string[] {
  const sorted = numbers.toSorted((a, b) => a - b);
  const found = sorted
    .filter((number, i) => number === sorted[i - 1])
    .map((number) => `${number} was handed out twice`);
  if (!(total >= numbers.length && total <= numbers.length + uncertain))
    found.push(
      `the total is ${total} after ${numbers.length} adds, and ${uncertain} with an unknown outcome`,
    );
  const stray = sorted.find((number) => number < 1 || number > total);
  if (stray !== undefined) found.push(`${stray} was handed out, but the total is ${total}`);
  return found;
}

export interface Holding {
  readonly token: number;
  /** When the holder learned that it had the lock. */
  readonly fromMs: number;
  /** When it began to release the lock, or the earliest end of its last lease if that came first. */
  readonly untilMs: number;
}

export function judgeHoldings(holdings: readonly Holding[]): string[] {
  const sorted = holdings.toSorted((a, b) => a.fromMs - b.fromMs);
  return sorted.slice(1).flatMap((next, i) => {
    const last = sorted[i] as Holding;
    if (next.token <= last.token) return [`the token ${next.token} came after ${last.token}`];
    const earlyMs = last.untilMs - next.fromMs;
    return earlyMs > 0
      ? [`${next.token} acquired the lock ${earlyMs.toFixed(1)} ms before ${last.token} was done`]
      : [];
  });
}

/** A request that failed may or may not have used up room. */
export function judgeLimit(limit: number, allowed: number, failed: number): string[] {
  return allowed <= limit && allowed + failed >= limit
    ? []
    : [`a limit of ${limit} allowed ${allowed}, and ${failed} failed`];
}

export interface LimitedRequest {
  readonly began: number;
  readonly ended: number;
  /** Null if it failed. */
  readonly allowed: boolean | null;
  /** It may have opened a window that ends late. */
  readonly mayLast?: boolean;
}

interface WindowedLimit {
  readonly algorithm: "fixed" | "sliding";
  readonly limit: number;
  readonly windowMs: number;
}

/** Nodes count whole milliseconds on another clock. */
export const CLOCK_SLACK_MS = 10;

/** No period may allow more than its windows hold, and a refusal needs a full window. Reports the first of each. */
export function judgeWindows(
  { algorithm, limit, windowMs }: WindowedLimit,
  requests: readonly LimitedRequest[],
): string[] {
  const allowed = requests.filter((one) => one.allowed).toSorted((a, b) => a.ended - b.ended);
  const excess = allowed.flatMap(({ began }) =>
    allowed
      .filter((other) => other.began >= began)
      .flatMap(({ ended }, before) => {
        // A period may begin at the very end of a fixed window.
        const windows =
          Math.ceil((ended - began + CLOCK_SLACK_MS) / windowMs) + (algorithm === "fixed" ? 1 : 0);
        return before < limit * windows
          ? []
          : [`${before + 1} were allowed in the ${(ended - began).toFixed(0)} ms from ${began}`];
      }),
  );
  const mayFill = (one: LimitedRequest, refused: LimitedRequest): boolean =>
    one.began <= refused.ended &&
    (one.allowed === null ||
      one.mayLast === true ||
      (one.allowed && one.ended + windowMs + CLOCK_SLACK_MS >= refused.began));
  const needless = requests
    .filter((one) => one.allowed === false)
    .filter((refused) => requests.filter((one) => mayFill(one, refused)).length < limit)
    .map(({ began }) => `the request at ${began} was refused, although its window had room`);
  return [...excess.slice(0, 1), ...needless.slice(0, 1)];
}
