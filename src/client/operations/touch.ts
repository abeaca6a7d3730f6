/** Implements GyreClient.touch, also at nodes that do not know `ifTtlBelow`. */

import { checkType, checkWrite } from "../contract/checks.ts";
import type { HttpResponse } from "../contract/http.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { CALL_OPTIONS, TOUCH_OPTIONS } from "../contract/option-names.ts";
import type { GyreClient, TouchOptions, TouchResult } from "../contract/types.ts";
import { pickKnown } from "../encoding/inherited.ts";
import { readSuccess, readTouched } from "../encoding/responses.ts";
import type { Defaults } from "./defaults.ts";
import { isOwnGyreError } from "./own-errors.ts";

export async function touch(
  defaults: Defaults,
  client: GyreClient,
  key: string,
  options: TouchOptions,
  send: () => Promise<HttpResponse>,
): Promise<TouchResult | undefined> {
  if (options !== undefined) checkWrite(options);
  refuseUnknown("touch", options, TOUCH_OPTIONS);
  const ifTtlBelow = options?.ifTtlBelow;
  checkType("ifTtlBelow", ifTtlBelow, "number");
  const leftMs = defaults.pacer.countdown(options?.timeoutMs);
  const response = await send().catch((error) => {
    const isOwn = isOwnGyreError(error, options ?? {}) && !error.indeterminate;
    if (isOwn && lacksThreshold(error.problem)) return undefined;
    throw error;
  });
  if (response) return readSuccess(response, () => readTouched(response, key));
  const call = () => ({ ...pickKnown(options, CALL_OPTIONS), timeoutMs: leftMs() });
  // A condition is the node's to judge, and a token may be allowed to touch but not to read.
  if ((options.ifMatch ?? options.ifNoneMatch ?? options.context ?? null) === null) {
    const got = await client.get(key, { ...call(), fresh: true }).catch((error) => {
      if (!isOwnGyreError(error, options) || error.status !== 403) throw error;
    });
    if (got?.status === "missing") return undefined;
    if (got?.status === "found" && hasLifetimeLeft(defaults, got.value.expires, ifTtlBelow))
      return { revision: got.revision as number, etag: got.etag, expires: got.value.expires };
  }
  const plain = { ...pickKnown(options, TOUCH_OPTIONS), ...call(), ifTtlBelow: undefined };
  return await client.touch(key, plain as TouchOptions);
}

/** Whether a node of 0.8 has refused `ifTtlBelow`, in a query or in a batch. */
export function lacksThreshold(problem: Readonly<Record<string, unknown>> | undefined): boolean {
  return /^Unknown .*"ifTtlBelow"/.test(String(problem?.["detail"]));
}

/** What a node would decide, by the client's clock. */
export function hasLifetimeLeft(
  { ids }: Defaults,
  expires: number | null,
  ifTtlBelow = Number.POSITIVE_INFINITY,
): boolean {
  return expires === null || expires - ids.clock.nowMs() / 1000 >= ifTtlBelow;
}
