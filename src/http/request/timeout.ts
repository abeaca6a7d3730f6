/**
 * The Gyre-Timeout header: how long the client will wait for the response
 * (docs/internals/client.md#a-slow-node-has-not-failed).
 */

import { invalid } from "../../service/refusal.ts";

const MILLISECONDS = /^[1-9]\d{0,14}$/;

/** @throws Refusal */
export function parseTimeout(header: string): number {
  if (MILLISECONDS.test(header)) return Number(header);
  throw invalid(
    `Cannot read "${header.slice(0, 40)}" as Gyre-Timeout: want a whole number of milliseconds above 0, with at most 15 digits`,
  );
}
