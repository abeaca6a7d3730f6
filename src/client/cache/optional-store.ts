/** Sends the requests of a cache, which can do without the store, and stops sending them while the store hangs. */
import { type ClientError, GyreError, isClientError } from "../contract/errors.ts";
import type { Link } from "../transport/request.ts";
import { sharedWith } from "../transport/scope.ts";

/** After a failure, requests are skipped for this many times its duration. */
const PAUSE_FACTOR = 4;
/** A quicker failure delays nobody much, so the next call tries again. */
const SLOW_FAILURE_MS = 250;

/** A wrong argument, token, namespace or kind of namespace. Going on would hide it for ever. */
const MISTAKES = [400, 401, 403, 404, 405, 414];

interface Health {
  respondedMs: number;
  /** 0 unless the store is failing. */
  pauseMs: number;
  pausedUntilMs: number;
}

const healths = sharedWith<Health>("caches");

/**
 * Undefined if the request was skipped, or the store has failed it.
 * @param group requests that fail together, such as the reads of one namespace.
 * @throws the caller's mistakes, and the reason of `signal`.
 */
export async function ifAvailable<T>(
  { scope, world }: Link,
  group: string,
  send: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T | undefined> {
  const health = healths(scope, group, () => ({
    respondedMs: Number.NEGATIVE_INFINITY,
    pauseMs: 0,
    pausedUntilMs: 0,
  }));
  const startMs = world.nowMs();
  if (health.pauseMs > 0 && startMs < health.pausedUntilMs) return undefined;
  // After a pause, one caller finds out for all whether the store is back.
  health.pausedUntilMs = startMs + health.pauseMs;
  let hasFailed = false;
  try {
    return await send();
  } catch (error) {
    signal?.throwIfAborted();
    if (!isClientError(error) || isMistake(error)) throw error;
    hasFailed = true;
    return undefined;
  } finally {
    const nowMs = world.nowMs();
    if (!hasFailed || nowMs - startMs < SLOW_FAILURE_MS) {
      if (!signal?.aborted) Object.assign(health, { respondedMs: nowMs, pauseMs: 0 });
    } else if (health.respondedMs <= startMs) {
      // If another request has got through meanwhile, only some keys are unavailable, and the others must still hit.
      health.pauseMs = PAUSE_FACTOR * (nowMs - startMs);
      health.pausedUntilMs = nowMs + health.pauseMs;
    }
  }
}

function isMistake(error: ClientError): boolean {
  return error instanceof GyreError && (error.wrongAddress || MISTAKES.includes(error.status));
}

/** For `catch`: these statuses become undefined. */
export function ignoring(...statuses: number[]): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof GyreError && statuses.includes(error.status))) throw error;
  };
}
