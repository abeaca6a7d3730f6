/** The keys that locks and limiters keep beside the one that their caller names. */
import { GyreConnectionError, GyreError } from "../contract/errors.ts";
import type { CallOptions, GetResult, GyreClient } from "../contract/types.ts";

export type Found = Extract<GetResult, { readonly status: "found" }>;

/** The nodes' limit. */
const KEY_BYTES_MAX = 512;

/** Undefined if the key has no room for the suffix. */
export function sideKeyOf(client: GyreClient, key: string, suffix: string): string | undefined {
  const sideKey = `${key}#${suffix}`;
  return new TextEncoder().encode(client.prefix + sideKey).length > KEY_BYTES_MAX
    ? undefined
    : sideKey;
}

/** Undefined if the key is missing. */
export async function read(
  client: GyreClient,
  key: string | undefined,
  call: CallOptions,
): Promise<Found | undefined> {
  if (key === undefined) return undefined;
  const got = await client.get(key, { ...call, fresh: true });
  return got.status === "found" ? got : undefined;
}

export function isConflict(error: unknown): error is GyreError {
  return error instanceof GyreError && error.status === 412;
}

/** An outage, overload or contention: a later attempt may succeed. */
export function isTransient(error: unknown): error is GyreConnectionError | GyreError {
  if (error instanceof GyreConnectionError) return true;
  return (
    error instanceof GyreError &&
    (error.status >= 500 || error.status === 429 || error.indeterminate)
  );
}

/** Undefined if the write's condition does not hold. */
export function unlessConflict<T>(write: Promise<T>): Promise<T | undefined> {
  return write.catch((error) => (isConflict(error) ? undefined : Promise.reject(error)));
}

/** Converts an expiry to ms since 1970. */
export function msOf(expires: number | null): number {
  return expires === null ? Number.POSITIVE_INFINITY : Math.round(expires * 1000);
}
