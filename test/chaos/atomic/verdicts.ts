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
