/** @throws RangeError unless the value is a whole number from `min` to `max`. */
export function checkWhole(name: string, value: unknown, min: number, max: number): void {
  if (Number.isInteger(value) && (value as number) >= min && (value as number) <= max) return;
  throw new RangeError(
    `Cannot use ${shown(value)} as ${name}: want a whole number from ${min} to ${max}`,
  );
}

/** The longest timer that runtimes support. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** JSON would show Infinity and NaN as null. */
export function shown(value: unknown): string {
  return typeof value === "number" ? String(value) : JSON.stringify(value);
}
