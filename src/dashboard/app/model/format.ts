/** Numbers, sizes and times as the page shows them. */

export const number = (value: number): string => value.toLocaleString("en");
export const rounded = (value: number): string => number(Number(value.toPrecision(3)));
export const counted = (count: number, noun: string): string =>
  `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
export const shortId = (id: string): string => id.slice(0, 8);
export const dateTime = (unixSeconds: number): string =>
  new Date(unixSeconds * 1000).toLocaleString();

export function bytes(count: number): string {
  if (count < 1024) return `${Math.round(count)} B`;
  const power = Math.min(4, Math.floor(Math.log2(count) / 10));
  return `${(count / 1024 ** power).toFixed(1)} ${"KMGT"[power - 1]}iB`;
}

export function duration(seconds: number): string {
  if (seconds < 100) return `${Math.ceil(seconds)} s`;
  if (seconds < 100 * 60) return `${Math.round(seconds / 60)} min`;
  if (seconds < 48 * 3600) return `${Math.round(seconds / 3600)} h`;
  return counted(Math.round(seconds / 86_400), "day");
}

/** "in 12 min" or "3 h ago". */
export function relative(unixSeconds: number, nowMs: number): string {
  const seconds = unixSeconds - nowMs / 1000;
  if (Math.abs(seconds) < 1) return "now";
  return seconds > 0 ? `in ${duration(seconds)}` : `${duration(-seconds)} ago`;
}

/** The header Gyre-Acks looks like "primary=2 fallback=1 of=3". */
export function acksText(acks: string): string {
  const [, primary, fallback, of] = /^primary=(\d+) fallback=(\d+) of=(\d+)$/.exec(acks) ?? [];
  if (of === undefined) return acks;
  const owners = `${primary} of ${counted(Number(of), "owner")}`;
  return fallback === "0" ? owners : `${owners} and ${counted(Number(fallback), "fallback")}`;
}
