/** How long one attempt may take, and when it counts as slow. */

import type { HttpRequest } from "../contract/http.ts";
import { type Outgoing, policyOf } from "./request.ts";
import { Upload } from "./upload.ts";

/** A healthy server responds within its own 5 s timeout, if only to report a missed quorum. */
export const SERVER_RESPONDS_MS = 6_000;
/** With a timeout too short for that, a server gets this share of the time that is left. */
const SERVER_SHARE = 0.6;
/** The slowest upload that the server tolerates (64 KiB/s). The client does not fail over sooner. */
const UPLINK_BYTES_PER_MS = 64;
/** How long a server may take to send its response headers before it counts as slow. */
export const HEDGE_MS = 1_000;

/**
 * How long to wait for response headers. Each remaining server gets an equal share, so that one that hangs cannot use
 * up the timeout, but no less than a healthy server may need. A request that cannot go elsewhere gets all the time.
 */
export function headerTimeoutMs(request: Outgoing, leftMs: number, othersLeft: number): number {
  if (!request.repeatable || request.body instanceof Upload) return leftMs;
  // A hedge leaves a silent server without ending its attempt, which may still succeed.
  const share = mayBeHedged(request) ? 1 : SERVER_SHARE;
  const healthyMs = Math.min(SERVER_RESPONDS_MS, leftMs * share);
  return Math.ceil(Math.max(leftMs / (othersLeft + 1), uploadMs(request), healthyMs));
}

export function mayBeHedged(request: Outgoing): boolean {
  const { isRead, isDated } = policyOf(request);
  return isRead || isDated;
}

/** When an attempt counts as slow. With a short timeout, half of it is kept for another server. */
export function slowAfterMs(leftMs: number): number {
  return Math.min(HEDGE_MS, Math.ceil(leftMs / 2));
}

/** REQUIRES: the body is no stream. */
export function uploadMs({ body }: Outgoing): number {
  return Math.ceil(sizeOf(body as HttpRequest["body"]) / UPLINK_BYTES_PER_MS);
}

export function sizeOf(body: HttpRequest["body"]): number {
  return typeof body === "object" && "size" in body ? body.size : (body?.length ?? 0);
}
