import {
  RESPONSE_MARGIN_MIN_MS,
  RESPONSE_MARGIN_PERCENT,
  SHORTENED_TIMEOUT_MIN_MS,
} from "../../core/base/limits.ts";
import type { Client } from "./tenant.ts";

/** The node's timeout, shortened so that the response reaches the client before it gives up. It is whole. */
export function timeoutFor(client: Client, ownMs: number): number {
  const clientMs = client.timeoutMs?.();
  if (clientMs === undefined) return ownMs;
  const marginMs = Math.max(RESPONSE_MARGIN_MIN_MS, (clientMs * RESPONSE_MARGIN_PERCENT) / 100);
  return Math.min(ownMs, Math.max(SHORTENED_TIMEOUT_MIN_MS, clientMs - marginMs)) | 0;
}
