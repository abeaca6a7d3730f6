/** Checks an add to a sliding window. */
import type { SlidingAdd } from "../core/atomic/operations.ts";
import { LOG_SLACK_MS, WINDOW_MS_MAX } from "../core/atomic/window-log.ts";
import { EXPIRES_AT_LAST_MS } from "../core/base/limits.ts";
import type { ChangeFields } from "./inputs.ts";
import { checkInteger } from "./kinds.ts";
import type { ServiceParts } from "./parts.ts";
import { defer } from "./receipts.ts";
import { invalid, Refusal } from "./refusal.ts";
import type { KeyTarget } from "./targets.ts";

/** REQUIRES: the namespace is atomic. @throws Refusal */
export function slidingAddOf(
  parts: ServiceParts,
  target: KeyTarget,
  by: number,
  fields: ChangeFields,
): SlidingAdd {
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
  demandSupport(parts, target);
  const expiresAtMs = Math.ceil(parts.nowForStartMs()) + windowMs + LOG_SLACK_MS;
  return { op: "slide", by, max, windowMs, atMs, expiresAtMs };
}

/**
 * Asks it of every member, and not only of the key's owners. A client that has lost a response retries at any node,
 * and a node of 0.5.0 could not tell it whether the first attempt has counted.
 */
function demandSupport({ membership }: ServiceParts, target: KeyTarget): void {
  const members = membership.layout()?.document.members ?? [];
  const old = members.find(({ id }) => !membership.knowsWindows(id));
  if (old === undefined) return;
  const refusal = new Refusal(
    "members_too_old",
    `All nodes must support adds with windowMs, and ${old.id} has not said that it does. Upgrade it, or start it if it is down. Nothing was added`,
  );
  defer(target, refusal);
}
