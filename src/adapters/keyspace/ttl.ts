import { checkType } from "../../client/contract/checks.ts";

/** 300 years. Programs write "never" as Infinity or MAX_SAFE_INTEGER, which the server refuses. */
const TTL_MS_MAX = 300 * 365 * 86_400_000;

/** For hosts that count in seconds, and whose 0 means never. @throws TypeError */
export function ttlMsOfSeconds(seconds: number | null | undefined): number | undefined {
  if (seconds === undefined || seconds === null) return undefined;
  checkType("ttl", seconds, "number");
  return seconds === 0 ? Number.POSITIVE_INFINITY : seconds * 1000;
}

/** Whether a value with this TTL is expired from the start. @throws TypeError */
export function isOver(ttlMs: number | undefined): boolean {
  checkType("ttl", ttlMs, "number");
  return ttlMs !== undefined && ttlMs <= 0;
}

/** The client's `ttl`, whose 0 means never. REQUIRES: a positive TTL. */
export function ttlOption(ttlMs: number): number {
  return ttlMs > TTL_MS_MAX ? 0 : Math.ceil(ttlMs) / 1000;
}
