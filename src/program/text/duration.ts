import { usageError } from "../platform/errors.ts";

const UNIT_MS = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
const UNIT_PAIRS = [
  ["d", "h"],
  ["h", "m"],
  ["m", "s"],
] as const;

/** `15m` for 900,000: in the largest unit that gives a whole number, after rounding up to seconds. */
export function formatDuration(ms: number): string {
  const wholeMs = Math.ceil(ms / UNIT_MS.s) * UNIT_MS.s;
  const unit = (["d", "h", "m"] as const).find((each) => wholeMs % UNIT_MS[each] === 0) ?? "s";
  return `${wholeMs / UNIT_MS[unit]}${unit}`;
}

/** `1h 5m` for 3,930,000: the largest unit and the next, rounded up to seconds first. REQUIRES: `ms` >= 0. */
export function formatTimeLeft(ms: number): string {
  const wholeMs = Math.ceil(ms / UNIT_MS.s) * UNIT_MS.s;
  for (const [unit, next] of UNIT_PAIRS) {
    if (wholeMs < UNIT_MS[unit]) continue;
    const rest = Math.floor((wholeMs % UNIT_MS[unit]) / UNIT_MS[next]);
    return `${Math.floor(wholeMs / UNIT_MS[unit])}${unit}${rest === 0 ? "" : ` ${rest}${next}`}`;
  }
  return `${wholeMs / UNIT_MS.s}s`;
}

/** `15m` in ms. Undefined for a text of any other form. */
export function durationMsOf(text: string): number | undefined {
  const [, count, unit] = /^([1-9]\d{0,5})([smhd])$/.exec(text) ?? [];
  return unit === undefined ? undefined : Number(count) * UNIT_MS[unit as keyof typeof UNIT_MS];
}

/** `15m` in ms. Undefined when the flag was not given. @throws CliError (usage) */
export function parseDuration(flag: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const ms = durationMsOf(text);
  if (ms !== undefined) return ms;
  throw usageError(
    `Cannot use ${flag} ${JSON.stringify(text)}, want a whole number and s, m (minutes), h or d, as in 15m`,
  );
}
