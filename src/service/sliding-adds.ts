/** Checks an add to a sliding window. */
import type { SlidingAdd } from "../core/atomic/operations.ts";
import { LOG_SLACK_MS, WINDOW_MS_MAX } from "../core/atomic/window-log.ts";
import { EXPIRES_AT_LAST_MS } from "../core/base/limits.ts";
import type { ChangeFields } from "./inputs.ts";
import { checkInteger } from "./kinds.ts";
import type { ServiceParts } from "./parts.ts";
import { invalid } from "./refusal.ts";

/** REQUIRES: the namespace is atomic. @throws Refusal */
export function slidingAddOf(parts: ServiceParts, by: number, fields: ChangeFields): SlidingAdd {
  const { min = null, max = null, windowMs = null, atMs = null, expiry = null } = fields;
  if (windowMs === null) throw invalid("Cannot take atMs without windowMs");
  if (windowMs < 1 || windowMs > WINDOW_MS_MAX) {
    throw invalid(
      `Cannot take windowMs=${windowMs}: want 1 to ${WINDOW_MS_MAX}, which is 366 days`,
    );
  }
  if (atMs !== null && (atMs < 0 || atMs > EXPIRES_AT_LAST_MS)) {
    throw invalid(`Cannot take atMs=${atMs}: want ms since 1970, up to ${EXPIRES_AT_LAST_MS}`);
  }
  checkInteger("max with windowMs", max, 0);
  if (min !== null) throw invalid("Cannot take min with windowMs: the sum stops at 0 by itself");
  if (expiry !== null) {
    throw invalid("Cannot take a ttl or an expiry with windowMs: the key expires with its window");
  }
  const expiresAtMs = Math.ceil(parts.nowForStartMs()) + windowMs + LOG_SLACK_MS;
  return { op: "slide", by, max, windowMs, atMs, expiresAtMs };
}
